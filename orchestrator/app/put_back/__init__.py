"""`put-back`, which writes an archive's files to the masters."""
