# Lists of IDs are split into words on purpose.
# shellcheck shell=sh disable=SC2046,SC2086,SC2034
trap '' HUP INT QUIT TERM
# The inherited PATH is meant for the command, and may lack the standard tools.
PATH=/usr/bin:/bin${PATH:+:$PATH}
read -r seconds mark daemons && read -r ids || exit
# /proc may be missing, or belong to another PID namespace.
read -r self rest < /proc/self/stat

children() {
    if [ "$self" = $$ ]; then
        for list in /proc/"$1"/task/*/children; do
            found=
            read -r found < "$list"
            tree $found
        done
    elif [ -z "$self" ]; then
        tree $(pgrep -P "$1")
    fi
}

# Prints those of its arguments that exist, and for a job their descendants.
tree() {
    for process do
        kill -0 "$process" || continue
        echo "$process"
        [ -z "$mark" ] || children "$process"
    done
}

# Prints the processes that have the job's mark, even if their parents have exited, except daemons.
marked() {
    [ -n "$mark" ] && [ "$self" = $$ ] || return
    files=$(grep -l "$mark=" /proc/[0-9]*/environ)
    # The daemons are listed last, so that this includes any new child that the search has found.
    spared=$(printf ' %s ' $(tree $daemons))
    for file in $files; do
        file=${file#/proc/}
        case $spared in *" ${file%/*} "*) ;; *) echo "${file%/*}" ;; esac
    done
}

# Prints each process once. Some programs take a second SIGTERM as an order to skip their cleanup.
all() {
    seen=
    for one in $(tree $ids $(marked)); do
        case "$seen " in *" $one "*) ;; *) seen="$seen $one" ;; esac
    done
    echo $seen
}

finish() {
    # The search for marks is slow, so the known processes die first. They may still fork.
    kill -KILL $(tree $ids)
    for round in 1 2 3 4 5; do
        ids=$(marked)
        [ -n "$ids" ] || break
        kill -KILL $(tree $ids)
    done
    # 0 is the guard's own group, which includes its timer.
    kill -KILL 0
}
trap finish USR1
[ -z "$seconds" ] || { sleep "$seconds" && kill -USR1 $$ & }

# The input ends when the parent dies.
read -r end
ids=$(all)
kill -TERM $ids
for second in 1 2 3 4 5 6 7 8 9 10; do
    ids=$(all)
    [ -n "$ids" ] || break
    sleep 1 & wait $!
done
finish
