"""Owners who leave: `exports` writes their data, and `deletions` hands it over and deletes it.

Both go through the list of features and name none.
`purge` removes deleted data at once, `feature` has the declaration, and `legacy` handles the names that
earlier releases have freed.
"""
