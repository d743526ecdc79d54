"""The protocol WebDAV."""
