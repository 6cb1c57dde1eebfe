# Exits 0 if `finish` has begun to delete the files that this run has set aside. Changes nothing.
# values: state run
[ -e "$state/$run/finished" ]
