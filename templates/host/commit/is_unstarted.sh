# Exits 0 if the run has not started any service.
# values: run starts
#   starts   the common path prefix of the directories of all steps that start a service
for started in "$starts"*/*/started; do
    [ ! -e "$started" ] || { echo "run $run has begun to start services"; exit 1; }
done
