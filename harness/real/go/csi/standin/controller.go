package main

import (
	"context"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// controller serves the attacher. It cannot list volumes, so the attacher trusts a record that says "attached".
type controller struct {
	csi.UnimplementedControllerServer
	mutex    sync.Mutex
	attaches bool
}

func (c *controller) ControllerGetCapabilities(
	context.Context, *csi.ControllerGetCapabilitiesRequest,
) (*csi.ControllerGetCapabilitiesResponse, error) {
	if !c.attaches {
		return &csi.ControllerGetCapabilitiesResponse{}, nil
	}
	attaches := &csi.ControllerServiceCapability_Rpc{
		Rpc: &csi.ControllerServiceCapability_RPC{Type: csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME},
	}
	return &csi.ControllerGetCapabilitiesResponse{
		Capabilities: []*csi.ControllerServiceCapability{{Type: attaches}},
	}, nil
}

func (c *controller) ControllerPublishVolume(
	_ context.Context, request *csi.ControllerPublishVolumeRequest,
) (*csi.ControllerPublishVolumeResponse, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	mode := request.VolumeCapability.AccessMode.Mode
	isShared := mode == csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	slot, err := ensureAttached(request.VolumeId, machine(request.NodeId), isShared)
	return &csi.ControllerPublishVolumeResponse{PublishContext: map[string]string{"slot": slot}}, err
}

func ensureAttached(disk string, target machine, isShared bool) (string, error) {
	if slot, found := target.slotOf(disk); found {
		return slot, logEvent("confirm", disk, string(target))
	}
	if isShared || !isAttachedAnywhere(disk) {
		return target.attach(disk)
	}
	event := "refuse"
	if anyMachine.hasMounted(disk) {
		event = "refuse-while-mounted"
	}
	if err := logEvent(event, disk, string(target)); err != nil {
		return "", err
	}
	return "", status.Errorf(codes.FailedPrecondition, "another machine has the disk %s", disk)
}

func (c *controller) ControllerUnpublishVolume(
	_ context.Context, request *csi.ControllerUnpublishVolumeRequest,
) (*csi.ControllerUnpublishVolumeResponse, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return &csi.ControllerUnpublishVolumeResponse{}, machine(request.NodeId).detach(request.VolumeId)
}
