"""Build the plans for `restore`, `join` and `put-back`, and for the commands that undo them."""
