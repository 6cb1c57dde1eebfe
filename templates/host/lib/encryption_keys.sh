# encryption_keys FILE: the providers and the names of their keys, in the file's order, from YAML or JSON. The rest of the
# file is secret: each entry gets a line of its own, and a line that has anything beside a name is left out.
encryption_keys() {
    sed 's/#.*//; s/[][{}]/,/g' "$1" | tr -d "\"'\r" | tr ',\t' '\n ' |
        grep -oE -e '^[ -]*(aescbc|aesgcm|secretbox|kms|identity):' -e '^[ -]*name: *[A-Za-z0-9._-]+ *$'
}
