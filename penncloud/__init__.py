"""PennCloud, a self-hosted cloud. `docs/developing/architecture.md` describes the packages."""
