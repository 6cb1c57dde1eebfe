"""The GitHub workflow cannot run here, so it is only checked."""

import re
import subprocess

import yaml

from harness.programs import provide_from_conda
from tools.docs.markdown import ROOT

WORKFLOW = ROOT / ".github/workflows/ci.yml"


def test_actionlint_accepts_the_workflow():
    subprocess.run([provide_from_conda("actionlint", "actionlint"), WORKFLOW], cwd=ROOT, check=True)


def test_the_weekly_job_has_every_stage():
    stages = set(re.findall(r"^(full-[a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert stages <= set(yaml.safe_load(WORKFLOW.read_text())["jobs"]["full"]["strategy"]["matrix"]["stage"])
