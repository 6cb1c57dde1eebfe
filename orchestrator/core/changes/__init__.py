"""What people did to the cluster, read from a WAL: the actions that `changes` lists and `recover --undo` reverts.

Both commands share one pipeline:

1. `window` limits how much of the WAL is read, and `core.replay.ancestors` extends that past a rollback.
2. `inference` finds the writes that succeeded, and `edits` decodes them.
3. `origin` separates people from controllers, and `actions` groups the edits.
4. `undo_scope` accounts for each write. `neighbours`, `other_parts` and `pruning` find what else may need an undo.

The recovery plan then reverts their fields with `core.objects.three_way`, which splits only what `core.objects.shapes`
allows from the OpenAPI schema.
"""
