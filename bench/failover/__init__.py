"""What real clients notice when a machine of three fails or is upgraded."""
