"""No object may stop the planning, so an error costs only its own object, and becomes a `cannot protect` line."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field


@dataclass(slots=True)
class ForecastFailures:
    """``errors`` has the first error of each subject, for the debug log."""

    lines: list[str] = field(default_factory=list)
    errors: dict[str, Exception] = field(default_factory=dict)

    @contextmanager
    def examining(self, subject: object, on_error: Callable[[], None] | None = None) -> Iterator[None]:
        try:
            yield
        except TimeoutError:  # the time limit of the whole forecast
            raise
        except Exception as error:  # noqa: BLE001 - see the module's docstring
            if str(subject) not in self.errors:
                self.errors[str(subject)] = error
                reason = f"of an error in the forecast ({type(error).__name__}; see the debug log)"
                self.lines.append(f"cannot protect {subject}, because {reason}")
            if on_error:
                on_error()
