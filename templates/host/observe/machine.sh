# Reports what kubelet and the static pods would find on a machine that is to be rebuilt. Changes nothing.
# values: [runtime] [hung] [kubelet] [wanted] [sandbox] paths...
#   runtime   containerd, crio or docker; empty if that is unknown
#   hung      container runtimes that do not respond
#   kubelet   the program
#   wanted    images; each line has a name and its fully qualified form
#   sandbox   the sandbox image in kubelet's flags, which only counts with Docker
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/images.sh" %}
{% include "host/lib/run/is_trusted.sh" %}
kind_of() { # PATH
    if [ -S "$1" ]; then
        echo socket
    elif [ -d "$1" ]; then
        if [ -n "$(ls -A "$1")" ]; then echo directory; else echo empty-directory; fi
    elif [ -f "$1" ]; then
        if [ -s "$1" ]; then echo file; else echo empty-file; fi
    elif [ -e "$1" ]; then
        echo other
    else
        echo missing
    fi
}
# Each of these prints lines KEY VALUE. The rest of a runtime's configuration may have passwords.
containerd_settings() {
    timeout 10 containerd --version | awk '{ print "version", $3 }'
    timeout 10 containerd config dump | tr -d "\"'" | awk '
        /^ *\[/ { section = $1 }
        $1 == "sandbox_image" || $1 == "sandbox" { print "sandbox", $3 }
        $1 == "default_runtime_name" { options = ".runtimes." $3 ".options]" }
        $1 == "SystemdCgroup" && $3 == "true" && index(section, options) { is_systemd = 1 }
        $1 == "systemd_cgroup" && $3 == "true" { is_systemd = 1 }
        END { if (options) print "driver", (is_systemd ? "systemd" : "cgroupfs") }'
}
crio_settings() {
    timeout 10 crio --version | awk '/^crio version/ { print "version", $3 }'
    timeout 10 crio config | tr -d '"' | sed 's/^# //' | awk '
        $1 == "pause_image" && $2 == "=" { print "sandbox", $3 }
        $1 == "cgroup_manager" && $2 == "=" { print "driver", $3 }'
}
docker_settings() {
    timeout 10 docker info | awk '/^ *Cgroup Driver:/ { print "driver", $3 }'
    if [ -n "$sandbox" ]; then echo "sandbox $sandbox"; fi
}
image_state() { # NAME...
    has_image "$@"
    case $? in 1) echo "missing $1" ;; 2) echo "unknown $1" ;; esac
}
kubelet_version() {
    program=$(command -v "$kubelet") || { echo missing; return; }
    # A script is a wrapper, which might ignore --version and start kubelet.
    if is_trusted "$program" && [ "$(head -c 2 "$program")" != '#!' ]; then timeout 5 "$program" --version </dev/null; fi
}

for path; do echo "$(kind_of "$path") $path"; done | fact paths
fact swaps tail -n +2 /proc/swaps
if [ -n "$kubelet" ]; then fact kubelet kubelet_version 2>/dev/null; fi
find_images "$hung"
set -- $runtimes
if [ "$#" = 1 ]; then runtime=$1; fi
settings=
if [ -n "$runtime" ] && [ -n "$kubelet" ]; then settings=$("${runtime}_settings" 2>/dev/null); fi
fact runtime printf 'name %s\n%s\n' "$runtime" "$settings"
begin_fact images
echo "$wanted" | while read -r name full_name; do
    if [ -n "$name" ]; then image_state "$name" "$full_name"; fi
done
sandbox=$(echo "$settings" | sed -n 's/^sandbox //p' | head -n 1)
if [ -n "$sandbox" ]; then image_state "$sandbox" "docker.io/$sandbox" "docker.io/library/$sandbox"; fi
end_fact
