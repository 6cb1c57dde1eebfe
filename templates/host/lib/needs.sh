{% include "host/lib/certificate.sh" %}
{% include "host/lib/images.sh" %}
{% include "host/lib/kubeconfig.sh" %}
# needs_facts: what the control plane needs when it starts again, and what of that is missing or ends soon.
# A line of NEEDS is one of these:
#   file PATH          it must be there
#   certificate PATH   it must be valid, if it is there
#   kubeconfig PATH    its client certificate must be, in the file or in another one that it names
#   image NAME FULL    a container runtime must have it under one of these names
#   login PATH         a kubeconfig that may give a login to the API server; the first that does is enough
needs_facts() {
    {
        echo "$needs" | while read -r kind what full; do
            case $kind in
            file) [ -e "$what" ] || echo "file $what" ;;
            image)
                has_image "$what" "$full"
                case $? in 1) echo "image $what" ;; 2) echo "unknown-image $what" ;; esac
                ;;
            esac
        done
    } | fact missing_needs
    ! command -v openssl >/dev/null || echo "$needs" | while read -r kind what _; do
        [ -r "$what" ] || continue
        case $kind in
        certificate) certificate "$what" <"$what" ;;
        kubeconfig) # it may have a token instead
            text=$(kubeconfig=$what && kubeconfig_file client-certificate)
            [ -z "$text" ] || echo "$text" | certificate "$what"
            ;;
        esac
    done | fact needed_certificates
    told kubeconfig_servers
    echo "$needs" | while read -r kind what _; do
        [ "$kind" = kubeconfig ] && [ -r "$what" ] || continue
        while read -r name value; do [ "$name" != server: ] || echo "$what $value"; done <"$what"
    done
    told logins
    echo "$needs" | while read -r kind kubeconfig _; do
        [ "$kind" = login ] || continue
        unusable=$(why_unusable)
        echo "$kubeconfig $unusable"
        [ -n "$unusable" ] || break
    done
    told
}
