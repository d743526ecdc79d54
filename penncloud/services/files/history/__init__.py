"""The history of files: earlier `versions`, the `trash`, their `sizes`, and the `recent` uploads."""
