"""Prints the results of `snapshot verify` and `snapshot inspect`."""

import time

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.layout import print_columns, print_heading, print_labelled
from orchestrator.core.backups.inspection import (
    Inspection,
    etcd_lines,
    kubernetes_lines,
    resource_rows,
    verification_lines,
)
from orchestrator.core.report.backups.verification import VerifiedFile
from orchestrator.core.text import printable


def print_verification(console: Console, result: VerifiedFile) -> None:
    """Print whether the snapshot is intact, followed by the kind and location of any damage."""
    print_labelled(console, verification_lines(result.verification), indent=0)


def print_inspection(console: Console, inspection: Inspection) -> None:
    """Print the snapshot's etcd statistics, followed by the Kubernetes objects that it contains."""
    print_labelled(console, tuple((name, printable(text)) for name, text in etcd_lines(inspection)), indent=0)
    lines = kubernetes_lines(inspection, time.time())
    if not lines:
        return
    print_heading(console, "Kubernetes")
    print_labelled(console, tuple((name, printable(text)) for name, text in lines))
    print_heading(console, "Objects")
    rows = [
        (Text(f"{number:,}", justify="right"), printable(resource), Text(printable(namespaces), style="dim"))
        for number, resource, namespaces in resource_rows(inspection.contents)
    ]
    print_columns(console, rows)
