{% include "host/lib/kubernetes/encryption_rules.sh" %}
# key_fingerprints FILE: prints a JSON object for each key of an encryption configuration, separated by commas.
# A key's name and its secret may come in either order. A name that JSON would have to escape is left out.
key_fingerprints() (
    provider='' name='' fingerprint='' comma=''
    encryption_rules "$1" | while read -r word value; do
        case $word in
        provider) provider=$value name='' fingerprint='' ;;
        name) name=$value ;;
        secret) fingerprint=$value ;;
        esac
        if [ -z "$name" ] || [ -z "$fingerprint" ]; then continue; fi
        case $name in
        *[!A-Za-z0-9._-]*) ;;
        *)
            printf '%s{"key":"%s %s", "fingerprint":"%s"}' "$comma" "$provider" "$name" "$fingerprint"
            comma=,
            ;;
        esac
        name='' fingerprint=''
    done
)
