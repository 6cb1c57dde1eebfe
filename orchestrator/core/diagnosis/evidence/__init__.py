"""Evidence: what differs and what has changed where something is broken. It needs no catalogue of causes.

`traces` holds what was gathered. `differences` and `changes` find leads in it, and `ranking` chooses those to show.
Evidence is only circumstantial, so the verdict never depends on it.
"""
