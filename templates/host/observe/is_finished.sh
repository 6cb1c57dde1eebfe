# Exits 0 if the command `finish` has started to delete the files that this run set aside. Changes nothing.
# values: state run
[ -e "$state/$run/finished" ]
