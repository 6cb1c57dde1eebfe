# encryption_rules FILE: prints the configuration in file order, as lines `resources`, `resource NAME`, `providers`,
# `provider TYPE`, `name KEY_NAME` and `secret HASH`. HASH is a short hash of the key, which shows whether two hosts
# have the same key.
encryption_rules() {
    section='' secret_follows=no
    # Flatten YAML or JSON to one `word: value` per line, without comments, brackets or quotes.
    { sed 's/#.*//; s/[][{}]/,/g' "$1" && echo; } | tr -d "\"'\r\\\\" | tr ',\t' '\n ' | sed 's/^[ -]*//; s/:/: /' |
        while read -r word value _; do
            if [ "$secret_follows" = yes ] && [ -n "$word" ]; then
                secret_follows=no value=$word word=secret:
            fi
            case $word$value in secret: | secret:[\|\>]*) # YAML allows the value on the next line.
                secret_follows=yes
                continue
                ;;
            esac
            case $word in
            resources: | providers:) section=$word; echo "${word%:}" ;; # the word without its colon
            aescbc: | aesgcm: | secretbox: | kms: | identity:) echo "provider ${word%:}" ;;
            name:) echo "name $value" ;;
            secret:) echo "secret $(echo "$value" | sha256sum | cut -c 1-12)" ;;
            '' | *[!a-z0-9.*-]*) ;; # not a resource name
            *) if [ "$section" = resources: ]; then echo "resource $word"; fi ;;
            esac
        done
}
