"""Execute, resume and report runs."""
