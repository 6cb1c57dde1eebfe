# Prints an encryption configuration, including its keys. The laptop keeps them in memory only. Changes nothing.
# values: file
head -c 1000000 -- "$file"
