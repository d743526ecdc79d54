"""The indexes of an owner's files: `name_search` with its `packed_names`, and `word_index`."""
