"""Build masters whose certificates start at a given time."""

from datetime import UTC, datetime

from orchestrator.core.hosts.trust import Trust, parse_certificates
from orchestrator.distros import KUBEADM
from tests.support.builders import altered, masters
from tests.support.observations import NOW_S

DAY_S = 86400
LOG = '{"level":"fatal","msg":"x","error":"x509: certificate has expired or is not yet valid"}'


def outage(path, starts_s, offset_s=0, state=""):
    dates = [
        f"{datetime.fromtimestamp(NOW_S + starts_s + days * DAY_S, UTC):%b %e %H:%M:%S %Y} GMT" for days in (0, 365)
    ]
    line = f"{path}\t{state}\t{dates[1]}\t\t{dates[0]}\t{int(NOW_S + offset_s)}"
    changes = {"trust": Trust(parse_certificates(line, 1)), "renewal": KUBEADM.renewal, "clock_offset_s": offset_s}
    return {name: altered(facts, **changes) for name, facts in masters().items()}
