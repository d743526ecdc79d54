"""Export and deletion of owners. Both go through the list of features and name none."""
