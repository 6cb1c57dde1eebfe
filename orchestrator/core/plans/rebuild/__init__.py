"""What `--with-secrets` adds to the plans of a restore and its undos."""
