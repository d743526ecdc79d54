"""How a machine joins and leaves a cloud, and how its secrets are replaced."""
