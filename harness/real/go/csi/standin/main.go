// Command standin is a stand-in for a cloud's CSI driver. One socket serves both kubelet and the attacher.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"os"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	plugins "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

type identity struct {
	csi.UnimplementedIdentityServer
	name string
}

func (i *identity) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: i.name, VendorVersion: "stand-in"}, nil
}

func (*identity) GetPluginCapabilities(
	context.Context, *csi.GetPluginCapabilitiesRequest,
) (*csi.GetPluginCapabilitiesResponse, error) {
	hasController := &csi.PluginCapability_Service_{
		Service: &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE},
	}
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{{Type: hasController}}}, nil
}

func (*identity) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

// registrar takes the place of the node-driver-registrar sidecar.
type registrar struct {
	plugins.UnimplementedRegistrationServer
	name string
}

func (r *registrar) GetInfo(context.Context, *plugins.InfoRequest) (*plugins.PluginInfo, error) {
	return &plugins.PluginInfo{Name: r.name, Type: plugins.CSIPlugin, SupportedVersions: []string{"1.0.0"}}, nil
}

func (*registrar) NotifyRegistrationStatus(
	_ context.Context, outcome *plugins.RegistrationStatus,
) (*plugins.RegistrationStatusResponse, error) {
	if !outcome.PluginRegistered {
		// systemd restarts the driver, and the new socket makes kubelet try again.
		log.Fatalf("kubelet rejected the driver: %s", outcome.Error)
	}
	return &plugins.RegistrationStatusResponse{}, nil
}

func main() {
	name := flag.String("name", "", "the name of the CSIDriver")
	socket := flag.String("socket", "", "a path in kubelet's plugins_registry")
	attaches := flag.Bool("attaches", true, "whether the driver has ControllerPublishVolume")
	stages := flag.Bool("stages", true, "whether a volume is staged before a pod mounts it")
	flag.Parse()

	hostname, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	plugins.RegisterRegistrationServer(server, &registrar{name: *name})
	csi.RegisterIdentityServer(server, &identity{name: *name})
	csi.RegisterControllerServer(server, &controller{attaches: *attaches})
	csi.RegisterNodeServer(server, &node{machine: machine(hostname), attaches: *attaches, stages: *stages})

	listener, err := net.Listen("unix", *socket)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(server.Serve(listener))
}
