"""`restore --with-secrets`, and the checks of a rebuild that `check` and `rehearse` run."""
