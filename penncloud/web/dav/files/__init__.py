"""Files and folders as resources of WebDAV, with their times, checksums and quotas."""
