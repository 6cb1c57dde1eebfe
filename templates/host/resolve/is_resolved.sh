# Exits 0 if every name resolves to its address.
# values: pairs...
#   pairs   NAME=ADDRESS
code=0
for pair; do
    name=${pair%%=*} address=${pair#*=}
    if ! timeout 5 getent ahosts "$name" 2>/dev/null | grep -q "^$address "; then
        echo "$name does not resolve to $address"
        code=1
    fi
done
exit $code
