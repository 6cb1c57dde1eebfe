"""The command line: each command builds a request, calls `app`, and prints the result. Its docstring is its help."""
