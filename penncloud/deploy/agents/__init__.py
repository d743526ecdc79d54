"""The agent of a machine: it starts and stops the servers, and works for the cloud in the background."""
