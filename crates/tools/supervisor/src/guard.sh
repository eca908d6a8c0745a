# Lists of IDs are split into words on purpose.
# shellcheck shell=sh disable=SC2046,SC2086,SC2034
trap '' HUP INT QUIT TERM
read -r seconds signal && read -r id || exit
ids=$id
# /proc may be missing, or belong to another PID namespace.
read -r self rest < /proc/self/stat

# Prints those of its arguments that exist, and for a deadline with KILL their descendants.
tree() {
    for process do
        kill -0 "$process" || continue
        echo "$process"
        if [ "$self" != $$ ] || [ "$signal" != KILL ]; then continue; fi
        for list in /proc/"$process"/task/*/children; do
            children=
            read -r children < "$list"
            tree $children
        done
    done
}

# 0 is the guard's own group, which includes its timer.
finish() { kill -KILL $(tree $ids) 0; }
trap finish USR1
case $signal in
    KILL) sleep "$seconds" && kill -USR1 $$ & ;;
    TERM) sleep "$seconds" && kill -TERM "$id" && echo & ;;
esac

# The input ends when the parent dies.
read -r end
# Some programs take a second SIGTERM as an order to skip their cleanup.
[ "$signal" != TERM ] || kill -KILL $!
ids=$(tree "$id")
kill -TERM "$id"
for second in 1 2 3 4 5 6 7 8 9 10; do
    ids=$(for process in $ids; do kill -0 "$process" && echo "$process"; done)
    [ -n "$ids" ] || break
    sleep 1 & wait $!
done
finish
