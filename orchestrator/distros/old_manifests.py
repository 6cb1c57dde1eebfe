"""Choose the manifests with which a host ran at the time of a snapshot.

The snapshot's mirror pod decides what is right. A real file that matches it is better than a manifest derived from it,
because the file has the operator's comments, and nothing from admission.
"""

from collections.abc import Iterator, Sequence

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.settings import ManifestChange, Origin
from orchestrator.core.settings.manifest_edits import describe_edits
from orchestrator.core.settings.old_manifests import Candidate, runs_as_unit, sole_pod
from orchestrator.core.settings.revert import Tree, revert_manifest
from orchestrator.distros.host_yaml import read_documents, write_document
from orchestrator.distros.static_pods import read_static_pod


def choose_manifests(
    role: Role, facts: HostFacts, mirrors: Sequence[StaticPod], candidates: Sequence[Candidate]
) -> Iterator[tuple[ManifestChange, str]]:
    """Yield each manifest that must change, with its text. The first of the ``candidates`` that matches is taken."""
    for component in ControlPlaneComponent:
        mirror = sole_pod(mirrors, component)
        current = sole_pod(facts.pods, component)
        if mirror is None or runs_as_unit(facts, component):
            continue
        if role is Role.API and component is ControlPlaneComponent.ETCD:
            continue  # that etcd stores Events, or the member has moved to another host since
        if current and _runs_the_same(current, mirror):
            continue
        matching = (candidate for candidate in candidates if _runs_the_same(candidate.pod, mirror))
        chosen = next(matching, None) or Candidate(_derive(current, mirror), Origin.MIRROR_POD)
        change = ManifestChange(
            host=facts.host,
            file=current.file if current else f"{component}.yaml",
            origin=chosen.origin,
            source=chosen.source,
            sha256=chosen.sha256,
            size_bytes=len(chosen.pod.text.encode()),
            has_predecessor=current is not None,
            edits=tuple(describe_edits(_document(current), _document(chosen.pod))),
        )
        yield change, chosen.pod.text


def derivable_manifests(mirror: StaticPod, bases: Sequence[StaticPod]) -> Iterator[StaticPod]:
    """Yield every manifest that a saved plan may have derived from the mirror pod. The plan knows its own by hash."""
    assert mirror.mirror is not None
    yield read_static_pod("", write_document(mirror.mirror.manifest))  # plans of 0.5.0 take the whole pod
    yield _derive(None, mirror)
    yield from (_derive(base, mirror) for base in bases if base.component is mirror.component)


def _derive(base: StaticPod | None, mirror: StaticPod) -> StaticPod:
    assert mirror.mirror is not None
    return read_static_pod("", write_document(revert_manifest(_document(base), mirror.mirror, mirror.container)))


def _runs_the_same(pod: StaticPod, mirror: StaticPod) -> bool:
    return pod.component is mirror.component and pod.containers_sha256 == _derive(pod, mirror).containers_sha256


def _document(pod: StaticPod | None) -> Tree | None:
    return next(read_documents(pod.text)) if pod else None
