"""DISKS=yes: a cluster whose volumes attach to machines. The CSI attacher is real, and the cloud is a stand-in.

A change to `install`, `host/` or the driver in `go/csi/` makes the next `up` replace the cluster.
"""
