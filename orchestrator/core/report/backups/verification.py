"""The result of `snapshot verify`."""

from dataclasses import dataclass
from typing import override

from orchestrator.core.backups.inspection import verification_json
from orchestrator.core.report.output import Result
from orchestrator.errors import OrchestratorError, RefusedError
from orchestrator.etcd.verify import Verification
from orchestrator.frozen import Document


@dataclass(frozen=True)
class VerifiedFile(Result):
    name: str
    verification: Verification

    @property
    @override
    def error(self) -> OrchestratorError | None:
        advice = "take another backup, or copy this one again from where it was saved"
        return None if self.verification.is_sound else RefusedError(f"{self.name} is damaged or incomplete: {advice}")

    @override
    def document(self) -> Document:
        return verification_json(self.verification)
