"""Code that does I/O: SSH, backup stores, local files and processes, and the screen."""
