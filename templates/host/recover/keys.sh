# Prints an encryption configuration with its keys, which the laptop keeps in memory only. Changes nothing.
# values: file
head -c 1000000 -- "$file"
