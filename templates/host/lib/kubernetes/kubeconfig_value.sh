# kubeconfig_value NAME: prints each value of that key on its own line, and `{}` for a mapping that has keys.
# Reads YAML and JSON, because a worker may have no kubectl. Ignores the settings of plugins and extensions.
kubeconfig_value() {
    LC_ALL=C awk -v wanted="$1" -v apostrophe="'" '
    function take(size,    taken, line) {
        taken = line = substr(text, 1, size)
        text = substr(text, size + 1)
        if (sub(/.*\n/, "", line)) column = 0
        column += length(line)
        return taken
    }
    function escaped(    letter, digits, code) {
        if (match(text, /^\n[ \t]*/)) { take(RLENGTH); return "" }
        letter = take(1)
        if (letter ~ /[nrt]/) return ""
        if (letter !~ /[xu]/) return letter
        for (digits = (letter == "x" ? 2 : 4); digits > 0; digits--)
            code = 16 * code + index("123456789abcdef", tolower(take(1)))
        if (code < 128) return sprintf("%c", code)
        if (code < 2048) return sprintf("%c%c", 192 + int(code / 64), 128 + code % 64)
        return sprintf("%c%c%c", 224 + int(code / 4096), 128 + int(code / 64) % 64, 128 + code % 64)
    }
    function quoted(quote,    result, part) {
        while (match(text, quote == apostrophe ? quote : "[\"\\\\]")) {
            part = take(RSTART - 1)
            gsub(/[ \t]*\n[ \t]*\n[ \t\n]*/, "", part)
            gsub(/[ \t]*\n[ \t]*/, " ", part)
            result = result part
            if (take(1) != quote) result = result escaped()
            else if (substr(text, 1, 1) == apostrophe) result = result take(1)
            else break
        }
        return result
    }
    function plain(    result) {
        match(text, brackets ? "[]},\n]|:[ \t\n]|[ \t]#" : "\n|:[ \t\n]|[ \t]#")
        result = take(RSTART > 1 ? RSTART - 1 : 1)
        sub(/[ \t]+$/, "", result)
        if (result in anchors) return values[anchors[result]]
        return result ~ /^(~|null|Null|NULL)$/ ? "" : result
    }
    function block(    result) {
        take(index(text, "\n") - 1)
        while (match(text, /^\n */)) {
            if (RLENGTH - 1 <= levels[key] && text !~ /^\n *\n/) break
            take(RLENGTH)
            result = result take(index(text, "\n") - 1)
        }
        return result
    }
    function open_key(name, level,    parent) {
        for (parent = key; parent && levels[parent] >= level; ) parent = parents[parent]
        values[parent] = "{}"
        names[++key] = name
        levels[key] = level
        parents[key] = parent
        ignored[key] = ignored[parent] || names[parent] ~ /^(exec|auth-provider|extensions|as-user-extra)$/
    }
    function scalar(    level, word) {
        level = brackets ? 1000 + brackets : column # Keys in brackets are deeper than any indentation.
        word = text ~ ("^[\"" apostrophe "]") ? quoted(take(1)) : plain()
        if (match(text, brackets ? "^[ \t\n]*:" : "^[ \t]*:")) { take(RLENGTH); open_key(word, level) }
        else if (values[key] == "") values[key] = word
        else values[key] = values[key] " " word
    }
    NR == 1 { sub("^\357\273\277", "") }
    { sub(/\r$/, ""); gsub(/\r/, "\n"); text = text $0 "\n" }
    END {
        key = column = brackets = 0
        while (text != "") {
            if (!column && text ~ /^(---|\.\.\.)[ \t\n]/) { if (key) break; take(3) }
            else if (match(text, /^([ \t\n,]+|#[^\n]*|-[ \t\n]|![^ \t\n]*)/)) take(RLENGTH)
            else if (match(text, /^&[^ \t\n]+/)) { anchor = take(RLENGTH); anchors["*" substr(anchor, 2)] = key }
            else if (text ~ /^[[{]/) { take(1); brackets++ }
            else if (text ~ /^[]}]/) { take(1); brackets-- }
            else if (text ~ /^[|>]/) values[key] = block()
            else scalar()
        }
        for (each = 1; each <= key; each++) {
            if (names[each] != wanted || ignored[each]) continue
            gsub("[\001-\037]", "", values[each])
            if (values[each] != "") print values[each]
        }
    }' <"$kubeconfig"
}
