"""What a pod's name says where its object has not been read.

Source: k8s.io/apiserver, pkg/storage/names/generate.go.
"""

MAX_GENERATED_LENGTH = 63
_RANDOM_LENGTH = 5


def generated_prefix(pod: str) -> str:
    """Return a generated name without its random characters. The pods of one owner share that."""
    return pod[:-_RANDOM_LENGTH]


def prefix_of_pods(owner: str) -> str:
    """Return the `generated_prefix` of the pods of a ReplicaSet or a DaemonSet. Both are `NAMESPACE/NAME`."""
    namespace, _, name = owner.partition("/")
    prefix = f"{name}-"[: MAX_GENERATED_LENGTH - _RANDOM_LENGTH]
    return f"{namespace}/{prefix}"


def may_serve_dns(pod: str) -> bool:
    """Match CoreDNS, kube-dns and NodeLocal DNS. It only orders pods, so a false match does no harm."""
    return "dns" in pod
