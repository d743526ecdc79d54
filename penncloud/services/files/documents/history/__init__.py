"""Who has changed what in a document. Enter at `reading.History`.

A save only stores its updates with their authors. They are replayed when somebody looks at a state.

- `states`, `thinning`: where a new state begins, and which old ones are dropped
- `recording`: what a save adds to its mutation
- `replay`, `passages`: the insertions and deletions of a state, and how they are folded
- `rows`, `deletion`: what is stored, and how it goes with the versions of the file
"""
