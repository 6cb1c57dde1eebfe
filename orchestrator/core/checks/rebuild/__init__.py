"""The checks of `--with-secrets`."""
