{% include "host/lib/kubernetes/certificate.sh" %}
{% include "host/lib/kubernetes/images.sh" %}
{% include "host/lib/kubernetes/kubeconfig.sh" %}
# needs_facts: reports what the control plane needs in order to restart, and what is missing or expires soon.
# Each line of NEEDS is one of these:
#   file PATH          the file must exist
#   certificate PATH   the certificate must be valid, if it exists
#   kubeconfig PATH    its client certificate, embedded or referenced, must be valid
#   image NAME FULL    a container runtime must have the image under one of these names
#   hash PATH          the file's sha256 is reported, or `missing`
#   login PATH         a kubeconfig to try for logging in to the API server; one usable kubeconfig is enough
#   subject PATH       the certificate's subject is reported, as is that of the first login
needs_facts() {
    echo "$needs" | fact missing_needs missing_needs
    echo "$needs" | fact file_hashes file_hashes
    if command -v openssl >/dev/null; then
        echo "$needs" | fact needed_certificates needed_certificates
        echo "$needs" | fact subjects client_subjects
    fi
    begin_fact kubeconfig_servers
    echo "$needs" | while read -r kind path _; do
        if [ "$kind" != kubeconfig ] || [ ! -r "$path" ]; then continue; fi
        (kubeconfig=$path && kubeconfig_value server) | while read -r url; do echo "$path $url"; done
    done
    begin_fact logins
    echo "$needs" | while read -r kind kubeconfig _; do
        [ "$kind" = login ] || continue
        unusable=$(why_unusable)
        echo "$kubeconfig $unusable"
        [ -n "$unusable" ] || break
    done
    end_fact
}
missing_needs() {
    while read -r kind need full_name; do
        case $kind in
        file) [ -e "$need" ] || echo "file $need" ;;
        image)
            has_image "$need" "$full_name"
            case $? in 1) echo "image $need" ;; 2) echo "unknown-image $need" ;; esac
            ;;
        esac
    done
}
file_hashes() {
    set --
    while read -r kind need; do
        [ "$kind" = hash ] || continue
        if [ -f "$need" ]; then set -- "$@" "$need"; else echo "missing  $need"; fi
    done
    if [ "$#" != 0 ]; then sha256sum "$@" 2>/dev/null; fi
}
needed_certificates() {
    while read -r kind need _; do
        [ -r "$need" ] || continue
        case $kind in
        certificate) certificate "$need" ;;
        kubeconfig) # It may have a token instead of a certificate.
            pem=$(kubeconfig=$need && kubeconfig_file client-certificate)
            if [ -n "$pem" ]; then certificate "$need" "$pem"; fi
            ;;
        esac
    done
}
client_subjects() {
    pem=
    while read -r kind need _; do
        [ -r "$need" ] || continue
        if [ "$kind" = subject ]; then
            x509 "$need" '' -subject -nameopt RFC2253
        elif [ "$kind" = login ] && [ -z "$pem" ]; then
            pem=$(kubeconfig=$need && kubeconfig_file client-certificate)
            if [ -n "$pem" ]; then x509 "$need" "$pem" -subject -nameopt RFC2253; fi
        fi
    done
}
shared_file_facts() { # FILE...: reports the hash of each file that can be read.
    begin_fact shared_files
    if [ "$#" != 0 ]; then sha256sum "$@" 2>/dev/null; fi
    end_fact
}
