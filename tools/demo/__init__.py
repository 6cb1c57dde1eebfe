"""The demo: a small cluster on this machine is damaged and restored."""

import warnings

# Importing asyncssh makes cryptography warn about DSA, which the demo does not use.
warnings.filterwarnings("ignore", message="DSA is deprecated")
