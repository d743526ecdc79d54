"""Web Push: brings notifications to devices on which no page is open."""
