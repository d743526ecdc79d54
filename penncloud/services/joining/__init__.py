"""How people join: imports of lists, with invitations."""
