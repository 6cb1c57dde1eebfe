"""The SSH adapter: connects to hosts, runs commands on them and copies files to them."""

import warnings

# asyncssh imports the DSA classes, so cryptography would warn at every start. The operator cannot act on that warning.
warnings.filterwarnings("ignore", message="DSA is deprecated")
