package main

import (
	"context"
	"os"
	"path/filepath"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// node serves kubelet.
type node struct {
	csi.UnimplementedNodeServer
	machine  machine
	attaches bool
	stages   bool
}

func (n *node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: string(n.machine)}, nil
}

func (n *node) NodeGetCapabilities(
	context.Context, *csi.NodeGetCapabilitiesRequest,
) (*csi.NodeGetCapabilitiesResponse, error) {
	response := &csi.NodeGetCapabilitiesResponse{}
	if n.stages {
		stages := &csi.NodeServiceCapability_Rpc{
			Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME},
		}
		response.Capabilities = []*csi.NodeServiceCapability{{Type: stages}}
	}
	return response, nil
}

func (n *node) NodeStageVolume(
	_ context.Context, request *csi.NodeStageVolumeRequest,
) (*csi.NodeStageVolumeResponse, error) {
	response := &csi.NodeStageVolumeResponse{}
	if request.VolumeCapability.GetBlock() != nil || n.isMounted(request.StagingTargetPath) {
		return response, nil
	}
	disk, err := n.findDisk(request.VolumeId, request.PublishContext)
	if err != nil {
		return nil, err
	}
	return response, n.mountFiles(disk, request.StagingTargetPath)
}

func (n *node) NodePublishVolume(
	_ context.Context, request *csi.NodePublishVolumeRequest,
) (*csi.NodePublishVolumeResponse, error) {
	response := &csi.NodePublishVolumeResponse{}
	if n.isMounted(request.TargetPath) {
		return response, nil
	}
	disk, err := n.diskToPublish(request)
	if err != nil {
		return nil, err
	}
	if request.VolumeCapability.GetBlock() != nil {
		return response, n.mountDevice(disk, request.TargetPath)
	}
	return response, n.mountFiles(disk, request.TargetPath)
}

func (n *node) NodeUnpublishVolume(
	_ context.Context, request *csi.NodeUnpublishVolumeRequest,
) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := n.unmount(request.TargetPath); err != nil {
		return nil, err
	}
	if err := os.Remove(request.TargetPath); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}

func (n *node) NodeUnstageVolume(
	_ context.Context, request *csi.NodeUnstageVolumeRequest,
) (*csi.NodeUnstageVolumeResponse, error) {
	return &csi.NodeUnstageVolumeResponse{}, n.unmount(request.StagingTargetPath)
}

func (n *node) diskToPublish(request *csi.NodePublishVolumeRequest) (string, error) {
	if n.stages && request.VolumeCapability.GetBlock() == nil {
		return os.Readlink(n.machine.mountLink(request.StagingTargetPath))
	}
	return n.findDisk(request.VolumeId, request.PublishContext)
}

// findDisk returns whichever disk is in the slot that the VolumeAttachment names, even the wrong one.
func (n *node) findDisk(wanted string, attachment map[string]string) (string, error) {
	if !n.attaches {
		return wanted, nil
	}
	disk, err := n.machine.diskAt(attachment["slot"])
	if err != nil {
		return "", status.Errorf(codes.NotFound, "slot %q of %s is empty", attachment["slot"], n.machine)
	}
	if disk != wanted {
		return disk, logEvent("wrong-disk", disk, string(n.machine))
	}
	return disk, nil
}

func (n *node) isMounted(mountPoint string) bool {
	_, err := os.Lstat(n.machine.mountLink(mountPoint))
	return err == nil
}

func (n *node) mountFiles(disk, mountPoint string) error {
	if err := os.MkdirAll(mountPoint, 0o755); err != nil {
		return err
	}
	return n.mount(disk, "files", mountPoint)
}

func (n *node) mountDevice(disk, mountPoint string) error {
	if err := os.WriteFile(mountPoint, nil, 0o600); err != nil {
		return err
	}
	return n.mount(disk, "device", mountPoint)
}

func (n *node) mount(disk, part, mountPoint string) error {
	source := filepath.Join(cloud, "disks", disk, part)
	if err := syscall.Mount(source, mountPoint, "", syscall.MS_BIND, ""); err != nil {
		return err
	}
	return os.Symlink(disk, n.machine.mountLink(mountPoint))
}

func (n *node) unmount(mountPoint string) error {
	if !n.isMounted(mountPoint) {
		return nil
	}
	if err := syscall.Unmount(mountPoint, 0); err != nil {
		return err
	}
	return os.Remove(n.machine.mountLink(mountPoint))
}
