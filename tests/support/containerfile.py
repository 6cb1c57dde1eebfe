"""The instructions of the Containerfile."""

import re

from tools.docs.markdown import ROOT, read

TEXT = re.sub(r"^#.*\n", "", read(ROOT / "Containerfile"), flags=re.MULTILINE).replace("\\\n", "")


LINES = [tuple(line.split(None, 1)) for line in TEXT.splitlines() if line]


RUNS = [arguments for instruction, arguments in LINES if instruction == "RUN"]
