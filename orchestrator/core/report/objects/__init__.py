"""The results of the commands that show and recover objects."""
