"""Contacts: address books of vCards."""
