"""The files of a replay on the laptop: segments of the WAL, scratch space, and the resulting snapshot."""
