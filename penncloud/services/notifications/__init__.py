"""Choices about notifications, and sending them to users who have no page open."""
