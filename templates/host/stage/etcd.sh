# Copies the etcd binary into the run's directory, from its running container or else from its image.
# values: image program [full_image] [runtime] [member] [brought]
#   program      where the copy goes
#   full_image   the image's name with registry and tag
#   brought      not empty if the laptop has already uploaded the binary to PROGRAM
{% include "host/lib/etcd/etcd_tools.sh" %}
if [ -n "$brought" ]; then
    if chmod 700 "$program" && tool_version "$program"; then exit 0; fi
    echo "the file in --etcd is not an etcd that runs on $(uname -sm)"
    exit 1
fi
place=image path=$image version= copy=$program names=etcd # the inputs of copy_program.sh
alternative="\`join\`, \`restore\` and \`salvage\` take another binary with --etcd FILE"
if pid=$(etcd_pid "$member") && running=$(readlink "/proc/$pid/exe"); then
    place=running path=$running
fi
{% include "host/lib/etcd/copy_program.sh" %}
