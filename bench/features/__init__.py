"""Times every operation of the cloud at two sizes. See docs/developing/timing.md."""
