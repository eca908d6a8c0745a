#!/bin/sh
# with-lock.sh NAME COMMAND...
#
# Waits for the lock NAME, of which there is one in the cluster, and runs COMMAND while holding it. COMMAND
# gets the variable LOCK_INDEX, a number that grows with every holder. The protected resource can use it to
# refuse a former holder that does not know yet that it has lost the lock.
#
# ETCDCTL_ENDPOINTS  client URLs of the cluster, separated by commas
# LOCK_TTL           seconds after which the lock of a dead holder is free (default 15, at least 3)
# LOCK_LABEL         a name for the holder, visible in the key (default: the name of this machine)
set -eu
export ETCDCTL_API=2
[ $# -ge 2 ] || { echo "usage: $0 NAME COMMAND..." >&2; exit 64; }
name=$1 label=${LOCK_LABEL:-$(uname -n)}
shift

# From here on, this script is the same as ../election/lead.sh.
key=/locks/$name ttl=${LOCK_TTL:-15}
# The value is unique, so a holder that finds it in the key knows that it has the lock.
owner="$label $(cat /proc/sys/kernel/random/uuid)"

# Tests whether this script is running. A killed process keeps its ID as a zombie (state Z) until its parent
# has waited for it.
alive="grep -qs ^State:.[^Z] /proc/$$/status"

seconds() { # since the start of the machine; this clock is never adjusted
  read -r up _ </proc/uptime
  echo "${up%%.*}"
}

# Renews the lock; fails if it is not ours.
renew() {
  etcdctl --total-timeout 1s -o extended set --ttl "$ttl" --swap-with-value "$owner" -- "$key" "$owner" 2>&1
}

acquire() {
  while :; do
    asked=$(seconds)
    answer=$(etcdctl -o extended mk --ttl "$ttl" -- "$key" "$owner" 2>&1) && break
    # The lock is taken, or there was no response. If a response was lost, the lock may already be ours.
    answer=$(renew) && break
    case $answer in
      *' 101: '*) # Somebody else has it. The error ends with its index, so a watch from there misses nothing.
        index=${answer##*\[}
        # With a time limit, because deleting the directory of all locks causes no event for this key.
        timeout "$ttl" etcdctl watch --after-index "${index%\]*}" "$key" >/dev/null 2>&1 || sleep 1 ;;
      *' 100: '*) ;; # The lock is free again.
      *) echo "$answer" >&2; sleep 1 ;;
    esac
  done
  LOCK_INDEX=$(printf '%s\n' "$answer" | sed -n '/^Created-Index: /{s///p;q}')
  export LOCK_INDEX
}

# Renews the lock regularly. Stops COMMAND if the lock is lost, or before it could expire if there is no response.
keep() {
  trap 'kill "$pause"; exit' TERM
  while sleep $((ttl / 3)) & pause=$!; wait "$pause" && $alive; do
    now=$(seconds)
    if answer=$(renew); then
      asked=$now
      continue
    fi
    case $answer in
      *' 100: '* | *' 101: '*) ;;
      *) [ $(($(seconds) - asked)) -ge $((ttl * 2 / 3 - 1)) ] || continue ;;
    esac
    echo "lock $name is lost: $answer" >&2
    kill "$work"
    sleep 1 & pause=$!; wait "$pause"
    kill -KILL "-$work"
    return
  done
}

# Tests whether COMMAND's process group has a process that is not a zombie.
is_working() {
  grep -qs ") [^Z] [0-9]* $work " /proc/[0-9]*/stat
}

acquire
# `timeout` starts COMMAND in its own process group and stops the whole group. A background process in the group
# also stops it when this script has died.
stop="trap '' TERM; kill 0; sleep 1; kill -KILL 0"
timeout 0 sh -c "(while $alive; do sleep 1; done; $stop) >/dev/null 2>&1 & exec \"\$@\"" sh "$@" &
work=$!
keep &
keeper=$!
trap 'kill "$work"' HUP INT TERM
status=0
wait "$work" || status=$?
# A signal ends `wait` before it ends the command.
while kill -0 "$work" 2>/dev/null; do wait "$work" || status=$?; done
# Processes that COMMAND has left running relied on the lock, too. They get 10 seconds to stop.
kill -TERM "-$work" 2>/dev/null || :
limit=$(($(seconds) + 10))
while is_working; do
  [ "$(seconds)" -lt "$limit" ] || kill -KILL "-$work" 2>/dev/null || :
  sleep 0.1
done
kill "$keeper" 2>/dev/null || :
# Remove the key only if it has our value: if the lock was lost, somebody else may have it now.
etcdctl rm --with-value "$owner" "$key" >/dev/null 2>&1 || :
exit "$status"
