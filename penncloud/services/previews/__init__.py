"""Previews of files: thumbnails, pictures that browsers cannot decode, and formatted text.

- `renderer`: runs a child process for each file
- `render_parent`: the prepared process from which the children are forked
- `render_child`: the child process, which has no access to files and little memory and time
- `images`, `texts`, `tables`, `notebooks`: what it does with images, PDF files and text
- `image_sizes`, `remarks`: how it measures images, and the notes that it adds to a preview
- `text_charsets`: how it gets the chosen charset of a text, and reports an uncertain one
- `libreoffice`: how it converts office files to PDF, in a directory of its own
- `office_dates`: how it prepares the dates of a workbook for that
- `office_html`, `office_sheets`, `office_packages`: how it shows their text instead
- `office_numbering`, `office_data_styles`: the numbers of their paragraphs, and the formats of ods files
- `office_numbers`, `office_format_codes`: the number formats of cells, in the reader's region
- `javascript`: how it runs the scripts of the spreadsheet editor
- `documents`, `office`: how it reads the words of documents for the search
- `document_reader`: which files have words, and reading several with one process
- `portraits`: photos for profiles
"""
