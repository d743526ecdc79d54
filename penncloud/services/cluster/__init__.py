"""Administration of the servers, and the public certificate."""
