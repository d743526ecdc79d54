"""What all pages use: requests, routing, forms, live updates and the page frame."""
