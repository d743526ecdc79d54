"""Filling in PDF files."""

from tests.edits.table import TestedBy

ROWS = [TestedBy("/file/pdf", "tests/web/files/test_pdf.py: test_an_unseen_content_is_kept")]
