"""What `check` reads from a database. Each keyword names an object, and gives its revision."""

from dataclasses import replace

from orchestrator.core.diagnosis.data_summary import DataSummaryReader
from orchestrator.core.text import format_utc
from orchestrator.etcd import wire
from tests.support.builders import snapshot_facts
from tests.support.observations import NOW_S


def data(**revisions):
    reader = DataSummaryReader("/registry")
    for name, revision in revisions.items():
        key = f"/registry/things/{name}".encode()
        reader.add(key, memoryview(wire.encode((1, key), (5, b"%d" % revision))), revision)
    return reader.result(snapshot_facts())


def dated(age_s, revision, **revisions):
    summary = data(**revisions)
    update = {"revision": revision, "newest_renewal_utc": format_utc(NOW_S - age_s)}
    return replace(summary, facts=summary.facts.model_copy(update=update))
