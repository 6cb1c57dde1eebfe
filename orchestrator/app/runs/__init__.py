"""Execute, resume and report runs. A run is the execution of one plan."""
