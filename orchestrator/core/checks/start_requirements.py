"""Check that the control plane can start again.

A running process may depend on a file or image that was deleted long ago. Nobody notices until the process restarts.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from orchestrator.core.checks.trust import BAD_CERTIFICATE_REMEDY
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.start_requirements import components_using
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, unchecked


def check_start_requirements(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report missing files, missing images and unreadable certificates that would keep a component from restarting."""
    for path in facts.needs.missing_files:
        what = f"{path} does not exist: {components_using(path, facts.pods)} runs, but cannot start again"
        remedy = "copy it from another master, or correct the manifest"
        yield block("missing-file", host.name, what, remedy, can_override=True)
    for image in facts.needs.missing_images:
        what = (
            f"the image {image} of {components_using(image, facts.pods)} is not on this host: kubelet would "
            "have to pull it"
        )
        remedy = f"pull it before the restore, for example: crictl pull {shlex.quote(image)}"
        yield block("missing-image", host.name, what, remedy, can_override=True)
    for certificate in facts.needs.certificates:
        if certificate.state == "unread":
            users = components_using(certificate.path, facts.pods)
            what = f"{certificate.path} is not a certificate: {users} runs, but cannot start again"
            yield block("certificate-unread", host.name, what, BAD_CERTIFICATE_REMEDY, can_override=True)
    if facts.needs.unknown_images and not facts.markers.hold:
        what = "whether it has the control plane's images: its container runtime does not list them"
        yield unchecked("missing-image", host.name, what, "make sure that it has them, or can pull them")
