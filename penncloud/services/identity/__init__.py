"""Who the users and groups are, how they log in, and what they may use."""
