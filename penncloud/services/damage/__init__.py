"""What the cloud does about values that no replica can read.

cells      lists, deletes and rewrites the damaged cells
naming     finds the items, such as files, to which the cells belong
report     the stored list of these items
healing    writes values back from a backup
job        does all that soon after the store has found damage
"""
