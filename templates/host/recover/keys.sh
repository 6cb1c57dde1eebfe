# Prints a file with secrets, such as encryption keys. The laptop keeps them in memory only. Changes nothing.
# values: file
head -c 1000000 -- "$file"
