"""The ends of logs that real programs wrote on loopback after they were broken on purpose. Long lines are cut."""

from pathlib import Path

LOGS = {
    (path.stem, section.partition("\n")[0]): section.partition("\n")[2]
    for path in sorted(Path(__file__).with_name("logs").glob("*.txt"))
    for section in f"\n{path.read_text()}".split("\n== ")[1:]
}
"""By program and situation."""
ETCD, API_SERVER = "etcd-3.5.16", "kube-apiserver-1.34.3"
