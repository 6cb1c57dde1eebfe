"""What people did to the cluster, read from a WAL: the actions that `changes` lists and `recover --undo` reverts."""
