"""A real sshd that takes passwords and one-time codes through PAM, and records each one that it receives."""

from pathlib import Path

from harness.sshd import Sshd

PASSWORD = "corr\u00e9ct horse"
CODE_PROMPT = "STRESS Password:"
"""The prompt of pam_stress, a stock module that asks for something other than the account's password."""

_JUDGE = """#!/bin/sh
cd "${{0%/*}}"
answer=$(tr -d '\\0')
echo "$answer" >>received
case $answer in
"{password}") ;;
code-*) [ "$(grep -cxF "$answer" received)" = 1 ] ;;
*) false ;;
esac
"""


class PamSshd(Sshd):
    """Accepts PASSWORD, and once only any `code-...`. Its PAM rules are in a mount namespace, which needs root."""

    @classmethod
    def requiring(cls, directory: Path, methods: str, *, asks_code: bool = False, options: str = "") -> PamSshd:
        (directory / "pam.d").mkdir(parents=True)
        (directory / "received").touch()
        (directory / "judge").write_text(_JUDGE.format(password=PASSWORD))
        (directory / "judge").chmod(0o755)
        rules = ["auth required pam_stress.so"] if asks_code else []
        rules.append(f"auth required pam_exec.so quiet expose_authtok {directory}/judge")
        rules += [f"{stage} required pam_permit.so" for stage in ("auth", "account", "session")]
        (directory / "pam.d/sshd").write_text("\n".join(rules) + "\n")
        options += "\nUsePAM yes\nPasswordAuthentication yes\nKbdInteractiveAuthentication yes"
        return cls.make(directory, options=f"{options}\nAuthenticationMethods {methods}")

    def delay_sessions(self, seconds: float) -> None:
        with (self.directory / "pam.d/sshd").open("a") as rules:
            rules.write(f"session required pam_exec.so quiet type=open_session /bin/sleep {seconds}\n")

    @property
    def received(self) -> list[str]:
        return (self.directory / "received").read_text().splitlines()

    def _privilege_separation(self) -> list[str]:
        mount = 'mount --bind "$0" /etc/pam.d && exec "$@"'
        return [*super()._privilege_separation(), "unshare", "--mount", "sh", "-c", mount, f"{self.directory}/pam.d"]
