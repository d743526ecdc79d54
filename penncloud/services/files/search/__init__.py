"""The indexes of an owner's files: `name_search` with `packed_names` and `name_blocks`, and `word_index`.

`filters` has the conditions of a search besides its words.
"""
