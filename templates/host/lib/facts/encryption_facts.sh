{% include "host/lib/kubernetes/encryption_keys.sh" %}
{% include "host/lib/kubernetes/encryption_rules.sh" %}
# encryption_facts FILE: prints two facts about an encryption configuration, without its secrets.
# Prints nothing if the file cannot be read.
encryption_facts() {
    [ -r "$1" ] || return 0
    fact encryption_keys encryption_keys "$1"
    fact encryption_rules encryption_rules "$1"
}
