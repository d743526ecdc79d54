"""What the cloud does about values that no replica can read.

naming     finds the items, such as files, to which the cells belong
report     the stored list of these items, and what administrators and owners see of it
healing    writes values back from a backup
job        does all that soon after the store has found damage
"""
