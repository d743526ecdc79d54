"""Parts that all features are built from. They know neither accounts nor any feature."""
