"""HTTP/1.1 below the pages: the server, the public address, and requests to other servers."""
