"""A seeded, model-based test of who sees what. docs/developing/rights.md describes it."""
