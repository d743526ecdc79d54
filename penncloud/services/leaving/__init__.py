"""Export and deletion of users and groups (*owners*).

`exports` writes an owner's data to a zip file, and `deletions` transfers and deletes it. Both loop over all
features and depend on none by name. `previews` tells what an action will do, `purge` erases deleted data
immediately, and `feature` declares the feature.
"""
