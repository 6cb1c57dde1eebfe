{% include "host/lib/certificate.sh" %}
{% include "host/lib/images.sh" %}
# needs_facts: what the control plane needs when it starts again, and what of that is missing or ends soon.
# A line of NEEDS is one of these:
#   file PATH          it must be there
#   certificate PATH   it must be valid, if it is there
#   kubeconfig PATH    its client certificate must be, in the file or in another one that it names
#   image NAME FULL    a container runtime must have it under one of these names
needs_facts() {
    {
        echo "$needs" | while read -r kind what full; do
            case $kind in
            file) [ -e "$what" ] || echo "file $what" ;;
            image) has_image "$what" "$full" || [ $? != 1 ] || echo "image $what" ;;
            esac
        done
    } | fact missing_needs
    ! command -v openssl >/dev/null || echo "$needs" | while read -r kind what _; do
        [ -r "$what" ] || continue
        case $kind in
        certificate) certificate "$what" <"$what" ;;
        kubeconfig) # it may have a token instead
            text=$(client_certificate "$what")
            [ -z "$text" ] || echo "$text" | certificate "$what"
            ;;
        esac
    done | fact needed_certificates
    told kubeconfig_servers
    echo "$needs" | while read -r kind what _; do
        [ "$kind" = kubeconfig ] && [ -r "$what" ] || continue
        while read -r name value; do [ "$name" != server: ] || echo "$what $value"; done <"$what"
    done
    told
}
client_certificate() { # KUBECONFIG: only the certificate, never the key
    while read -r name value; do
        case $name in
        client-certificate-data:) echo "$value" | base64 -d 2>/dev/null ;;
        client-certificate:) [ ! -r "$value" ] || cat "$value" ;;
        esac
    done <"$1"
}
