apiVersion: v1
kind: Pod
metadata:
  name: @NAME@
  namespace: kube-system
spec:
  hostNetwork: true
  containers:
  - name: @NAME@
    image: etcd:3.5.1
    command:
    - sh
    - -c
    - exec httpd -f -p 127.0.0.1:@PORT@
