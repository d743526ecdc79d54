"""Previews of files: thumbnails, pictures that browsers cannot decode, and formatted text.

- `renderer`: runs a child process for each file
- `render_child`: the child process, which has no access to files and little memory and time
- `images`, `texts`: what it does with images, PDF files and text
- `portraits`: photos for profiles
"""
