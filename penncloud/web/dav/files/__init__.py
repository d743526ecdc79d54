"""Files in WebDAV."""
