module orchestrator.test/flannel

go 1.27

require github.com/flannel-io/flannel v0.28.11

require (
	github.com/coreos/go-systemd/v22 v22.7.0 // indirect
	github.com/coreos/pkg v0.0.0-20240122114842-bbd7aa9bf6fb // indirect
	github.com/joho/godotenv v1.5.1 // indirect
	k8s.io/klog/v2 v2.140.0 // indirect
)
