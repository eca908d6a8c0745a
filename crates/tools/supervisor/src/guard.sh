# Lists of IDs are split into words on purpose.
# shellcheck shell=sh disable=SC2046,SC2086,SC2034
trap '' HUP INT QUIT TERM
read -r seconds mark && read -r ids || exit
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

# Sets $session to that of a process. The fields follow its name, which may contain spaces.
read_session() {
    stat=
    read -r stat < /proc/"$1"/stat
    set -- ${stat##*) }
    session=$4
}

# Prints the processes that have the job's mark, even if their parents have exited. Those in
# another session are daemons.
marked() {
    [ -n "$mark" ] && [ "$self" = $$ ] || return
    read_session $$
    own=$session
    for file in $(grep -l "$mark=" /proc/[0-9]*/environ); do
        file=${file#/proc/}
        read_session "${file%/*}"
        [ "$session" != "$own" ] || echo "${file%/*}"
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
