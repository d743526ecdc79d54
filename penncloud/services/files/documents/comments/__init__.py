"""Comments on passages of a document. They are in the document's row, and not in the file.

- `rows`: what is stored, and its limits
- `threads`: listing, writing, resolving and deleting
- `quotes`: which threads and quotes a reader may see
- `people`, `notifications`: authors and mentions, and who is told
- `copies`: exports, restores, and the anchors in a new generation
"""

from penncloud.services.files.documents.comments.copies import copy_comments, exported_comments

__all__ = ["copy_comments", "exported_comments"]
