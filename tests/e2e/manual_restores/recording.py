"""`recording FILE check ...` saves what `check` has observed, and its advice, for the unit tests."""

import gzip
import json
import sys
from dataclasses import asdict, replace
from pathlib import Path

from pydantic import ConfigDict, TypeAdapter

from orchestrator.app.check import command
from orchestrator.cli.main import main
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.finding import Finding

RECORDS = Path(__file__).parents[2] / "unit/core/diagnosis/manual_restores"
# JSON has no tuples as keys, so the symptoms are apart.
_INPUT = TypeAdapter(
    tuple[Observations, list[tuple[tuple[str, ControlPlaneComponent], Symptoms]], list[Finding]],
    config=ConfigDict(ser_json_bytes="base64", val_json_bytes="base64", ser_json_inf_nan="strings"),
)


def replay(recorded):
    """Return the advice for the recorded input."""
    observations, symptoms, findings = _INPUT.validate_json(recorded)
    return _advice(diagnose(replace(observations, symptoms=dict(symptoms)), findings))


def _advice(diagnosis):
    steps = [asdict(step) for step in (diagnosis.next_step, *(step for _, step in diagnosis.choices)) if step]
    return json.loads(json.dumps([diagnosis.verdict.step, steps], default=str))


def record(file):
    def recording(observations, findings=()):
        diagnosis = diagnose(observations, findings)
        parts = replace(observations, symptoms={}), list(observations.symptoms.items()), list(findings)
        text = json.dumps({"input": _INPUT.dump_json(parts).decode(), "advice": _advice(diagnosis)})
        file.write_bytes(gzip.compress(text.replace(str(Path.cwd().parent), "/demo").encode(), mtime=0))
        return diagnosis

    command.diagnose = recording
    main()


if __name__ == "__main__":
    record(Path(sys.argv.pop(1)))
