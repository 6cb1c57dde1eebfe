"""The settings that run a master's data: versions, flags and the files that the flags name."""
