"""What plans and reports store about settings. `core.settings` has the settings themselves."""

from __future__ import annotations

from enum import StrEnum

from orchestrator.frozen import Frozen


class Aspect(StrEnum):
    """A part of a component's settings."""

    VERSION = "version"
    IMAGE = "image"
    FLAG = "flag"
    FILE = "file"  # the content of the file that a flag names


class Difference(Frozen):
    """One way in which two sets of settings differ. Secrets are hidden.

    Attributes:
        flag: The flag's name without dashes; empty for a version or an image.
        first: The version, image, value or path on the first side, or None if the flag is not set there.
        second: The same on the second side.
    """

    component: str
    aspect: Aspect
    flag: str = ""
    first: str | None
    second: str | None
