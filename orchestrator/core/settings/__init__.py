"""The settings of a master's control plane: versions, flags and the files that the flags refer to."""
