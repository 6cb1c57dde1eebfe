"""Predict what a restore does to the applications, and which writes prevent it. Start with `forecast.py`."""
