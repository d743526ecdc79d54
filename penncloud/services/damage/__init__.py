"""Names, repairs and reports the data that no replica can read.

Single values, while the cloud runs:

- `feature`: polls the store for damage, and has the health check
- `job`: runs the following steps when the damage has changed
- `cells`: lists, deletes and rewrites the damaged cells
- `missing`: records the contents that are absent, which the store cannot list
- `naming`: finds the items, such as files, to which the cells belong
- `report`: the stored list of these items
- `healing`: writes values back from a backup
- `notifications`: tells the owners and the administrators

Tables, logs and manifests of a stopped single machine, for `penncloud recover`:

- `recovered_cells`: merges the readable cells with those of a backup
- `recovery`: closes doubtful access, and writes the tablets again
- `recovery_report`: says whose data may be lost, and from which period
"""
