# openssl uses the CPU's SHA instructions, and is several times as fast as many builds of coreutils. That matters while the
# masters are down.
sha256() { # Hashes standard input, and prints the sum in hex.
    if command -v openssl >/dev/null; then sum=$(openssl dgst -sha256 -r); else sum=$(sha256sum); fi
    echo "${sum%% *}" # the sum without the file name
}
