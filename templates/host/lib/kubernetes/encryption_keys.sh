# encryption_keys FILE: prints the providers and key names of an encryption configuration in YAML or JSON, in file
# order. The rest of the file is secret. So the text is split into one entry per line, and only lines that consist of a
# provider or a name are printed.
encryption_keys() {
    sed 's/#.*//; s/[][{}]/,/g' "$1" | tr -d "\"'\r" | tr ',\t' '\n ' |
        grep -oE -e '^[ -]*(aescbc|aesgcm|secretbox|kms|identity):' -e '^[ -]*name: *[A-Za-z0-9._-]+ *$'
}
