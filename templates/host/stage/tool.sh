# Copies etcd's restore tool into the run's directory.
# values: place path [version] [member] copy [full_image] [runtime]
#   place     host, running (in the container of the etcd that has MEMBER open) or image
#   path      the tool's path there, or the name of the image
#   version   the version that the tool must have
names="etcdutl etcdctl"
alternative="to upload another binary, use \`restore --etcdutl FILE\`"
{% include "host/lib/etcd/etcd_tools.sh" %}
{% include "host/lib/etcd/copy_program.sh" %}
