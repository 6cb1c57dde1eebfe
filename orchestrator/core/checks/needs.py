"""Checks of what the control plane needs when it starts again. A process that runs may have lost it long ago."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from orchestrator.core.checks.trust import NO_CERTIFICATE
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.needs import users_of
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, unchecked


def needs(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Findings for files, images and certificates without which a part of the control plane does not come back."""
    for path in view.needs.missing_files:
        what = f"{path} does not exist: {users_of(path, view.pods)} runs, but cannot start again"
        remedy = "copy it from another master, or correct the manifest"
        yield block("missing-file", host.name, what, remedy, can_override=True)
    for image in view.needs.missing_images:
        what = f"the image {image} of {users_of(image, view.pods)} is not on this host: kubelet would have to pull it"
        remedy = f"pull it before the restore, for example: crictl pull {shlex.quote(image)}"
        yield block("missing-image", host.name, what, remedy, can_override=True)
    for it in view.needs.certificates:
        if it.state == "unread":
            what = f"{it.path} is not a certificate: {users_of(it.path, view.pods)} runs, but cannot start again"
            yield block("certificate-unread", host.name, what, NO_CERTIFICATE, can_override=True)
    if view.needs.unknown_images and not view.markers.hold:
        what = "whether it has the control plane's images: its container runtime does not list them"
        yield unchecked("missing-image", host.name, what, "make sure that it has them, or can pull them")
