# encryption_keys FILE: prints the providers and their key names in file order, from YAML or JSON. The rest of the file is
# secret, so each entry is put on its own line, and a line with anything besides a name is dropped.
encryption_keys() {
    sed 's/#.*//; s/[][{}]/,/g' "$1" | tr -d "\"'\r" | tr ',\t' '\n ' |
        grep -oE -e '^[ -]*(aescbc|aesgcm|secretbox|kms|identity):' -e '^[ -]*name: *[A-Za-z0-9._-]+ *$'
}
