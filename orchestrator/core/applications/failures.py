"""No object may stop the planning, so an error in one part of a forecast becomes an `unknown:` line."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field


@dataclass(slots=True)
class ForecastFailures:
    lines: list[str] = field(default_factory=list)

    @contextmanager
    def examining(self, subject: str) -> Iterator[None]:
        try:
            yield
        except TimeoutError:  # the time limit of the whole forecast
            raise
        except Exception as error:  # noqa: BLE001 - see the module's docstring
            reason = f"an object could not be examined ({type(error).__name__})"
            self.lines.append(f"unknown: the effects on {subject}, because {reason}")
