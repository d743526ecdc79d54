"""All conversions of stored data. They use the features, and no feature uses them.

- `converter`: the base class of one feature's conversions.
- `old_data`: converts what releases before the previous one wrote, before anything uses the data.
- `feature`: the list of converters, and the migration that follows the finalization of an upgrade.

The other modules are named after the feature whose data they convert.
"""
