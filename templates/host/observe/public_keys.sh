# Prints the public keys in FILES, which may also hold certificates or private keys. No private key leaves the host.
# values: files...
awk -v convert='openssl pkey -passin pass: -pubout' '
    /-----BEGIN / { block = $0 }
    block ~ /PRIVATE KEY/ { print | convert }
    block ~ /^-----BEGIN (CERTIFICATE|(RSA )?PUBLIC KEY)-----/ { print }
    /-----END / {
        fflush()
        if (block ~ /PRIVATE KEY/ && close(convert)) exit 1
        block = ""
    }' "$@"
