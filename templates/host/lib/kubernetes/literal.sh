literal() { printf %s "$1" | sed 's/[].[\#*&^$]/\\&/g'; } # TEXT: escapes it for sed's command `s#…#…#`.
