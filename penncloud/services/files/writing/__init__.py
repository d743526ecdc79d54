"""Changes in one owner's tree, which need a `Tree[Edit]`.

`uploads` stores files within the owner's `space`. `editing` creates folders, moves and deletes; `saving` has
the cases in which that is a step of a program that saves a file. `copying` also works between two trees.
`document_moves` takes documents to a file's new owner. `unread_uploads` is a shortcut for speed.
"""
