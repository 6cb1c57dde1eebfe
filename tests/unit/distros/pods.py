"""Build static pod manifests and the facts that report them."""

MANIFEST_DIR = "/etc/kubernetes/manifests"


def pod_facts(files: dict[str, str]) -> dict[str, str]:
    """Return the facts that `static_pods` prints. ``files`` maps a file name or an absolute path to its content."""
    paths = {name if name.startswith("/") else f"{MANIFEST_DIR}/{name}": text for name, text in files.items()}
    return {f"static_pod_{number}": f"{path}\n{text}" for number, (path, text) in enumerate(paths.items(), start=1)}


def part(name: str, *words: str, namespace: str = "kube-system", more: str = "") -> str:
    """Return a manifest with one container that runs the binary ``name`` on the host's network."""
    command = "".join(f"\n    - {word}" for word in (name, *words))
    return f"""apiVersion: v1
kind: Pod
metadata: {{name: {name}, namespace: {namespace}}}
spec:
  hostNetwork: true
  containers:
  - name: main
    command:{command}{more}
"""
