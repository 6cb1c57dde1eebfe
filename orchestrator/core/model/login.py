"""The state of an SSH login that needs a password or a second factor, and the reasons why it can fail.

A password is sent at most once in a login, because each wrong one counts towards locking the account.
"""

import re
from dataclasses import dataclass
from enum import Enum, auto

_PASSWORD_PROMPT = re.compile(r"(\S+'s |LDAP |UNIX )?password( for \S+)?:", re.IGNORECASE)
"""PAM's prompts for the account's password. Any other, such as `One-time password:`, may ask for a code."""
_CODE = re.compile(r"\d\s*$|\d{6}|[cbdefghijklnrtuv]{32}")
"""A token's digits, alone or before or after a PIN (RFC 4226 requires six), or what a YubiKey types."""
_MAX_ROUNDS = 3  # as in `ssh`


def may_hold_code(password: str) -> bool:
    """Return whether what was typed as a password may work only once. With RADIUS, the prompt does not show that."""
    return _CODE.search(password) is not None


class LoginMethod(Enum):
    PASSWORD = auto()
    INTERACTIVE = auto()


class Asking(Enum):
    """The progress of the host's prompts for a password or a code."""

    NOT_YET = auto()
    WAITING = auto()
    DONE = auto()


@dataclass(frozen=True, slots=True)
class SentPassword:
    method: LoginMethod
    has_worked_before: bool


@dataclass(slots=True)
class LoginState:
    """One login, from the client's side.

    Attributes:
        key_sufficed: Whether an earlier login to this host needed only a key.
        are_keys_refused: Whether the host accepts public key logins, but rejected all our keys.
        is_rebooting: Whether the host has reported that it temporarily refuses all logins.
        rounds: How often keyboard-interactive login was started.
        codes: How many prompts were not for the password.
        refusal: Why the client aborted the login.
    """

    user: str
    key_sufficed: bool
    are_keys_refused: bool = False
    is_rebooting: bool = False
    asking: Asking = Asking.NOT_YET
    password: SentPassword | None = None
    rounds: int = 0
    codes: int = 0
    refusal: str | None = None

    @property
    def was_asked(self) -> bool:
        return self.asking is not Asking.NOT_YET

    @property
    def may_send_password(self) -> bool:
        return self._may_answer and self.password is None

    @property
    def may_start_round(self) -> bool:
        if not self._may_answer or self.rounds == _MAX_ROUNDS:
            return False
        if self.password and self.password.method is LoginMethod.INTERACTIVE:
            return False
        # An sshd without PAM offers keyboard-interactive login, and fails it without a prompt.
        return self.rounds <= self.codes

    @property
    def _may_answer(self) -> bool:
        # A booting host may refuse its usual key for a while. That is no reason to give it a password.
        lacks_usual_key = self.key_sufficed and self.are_keys_refused
        return self.refusal is None and not lacks_usual_key

    def asks_for_password(self, prompt: str) -> bool:
        """Return whether the prompt is for the password. Once that was sent, the same prompt asks for a code."""
        last_line = prompt.rpartition("\n")[2]  # sshd puts PAM's messages before the prompt
        return self.password is None and _PASSWORD_PROMPT.fullmatch(last_line) is not None

    def on_password_request(self) -> None:
        if self.password and not self.is_rebooting:  # asked again, so it was wrong
            self._give_up()

    def on_round_request(self) -> None:
        if self._may_answer and self.rounds == _MAX_ROUNDS:
            self._give_up()

    def _give_up(self) -> None:
        self.refusal = self.refusal or self._not_accepted()

    def _not_accepted(self) -> str:
        if self.password is None:
            return f"the answer for {self.user} was not accepted"
        if self.codes:
            return f"the password or the second factor of {self.user} was not accepted"
        return f"the password of {self.user} was not accepted"

    @property
    def _is_password_in_doubt(self) -> bool:
        return self.password is not None and not self.password.has_worked_before

    @property
    def has_password_stopped_working(self) -> bool:
        """Whether the only possible cause of the refusal is a password that worked before."""
        return self.password is not None and self.password.has_worked_before and not self.codes

    def why_interrupted(self) -> str | None:
        """Return why the login failed before the credentials were checked. Such a login may be retried."""
        if self._is_password_in_doubt:
            return None
        if self.asking is Asking.WAITING:
            return "it closed the connection before the prompt was answered"
        if self.is_rebooting and self.refusal is None:
            return "it does not allow logins while it reboots"
        return None

    def why_refused(self, *, is_denied: bool) -> str | None:
        """Return why the credentials were rejected, or None if the login failed for another reason."""
        if self.refusal:
            reason = self.refusal
        elif is_denied and self.was_asked:
            reason = self._not_accepted()
        elif self._is_password_in_doubt:
            reason = "the connection ended after the password was sent, so the password may be wrong"
        else:
            return None
        if self.are_keys_refused and self.password is None:
            return f"no key of {self.user} was accepted; {reason}"
        return reason
