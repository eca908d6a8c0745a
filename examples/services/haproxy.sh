#!/bin/sh
# haproxy.sh SERVICE BIND
#
# Runs HAProxy on BIND (host:port) in front of the registered instances of SERVICE. After each change in etcd,
# the script writes a new configuration, which HAProxy loads without closing connections.
#
# ETCDCTL_ENDPOINTS  client URLs of the cluster, separated by commas
# HAPROXY_DIR        directory for configuration and process ID (default: a new one in /tmp)
set -eu
export ETCDCTL_API=2
[ $# -eq 2 ] || { echo "usage: $0 SERVICE BIND" >&2; exit 64; }
export HAPROXY_DIR="${HAPROXY_DIR:-$(mktemp -d)}"
service=/services/$1 config=$HAPROXY_DIR/haproxy.cfg pid=$HAPROXY_DIR/haproxy.pid

write_config() { # BIND
  cat <<END
global
  maxconn 1000
defaults
  mode http
  timeout connect 2s
  timeout client 30s
  timeout server 30s
  option redispatch
  retries 3
frontend service
  bind $1
  default_backend instances
backend instances
  balance roundrobin
END
  # The last element of a key is the address. If the list cannot be read, the old configuration stays.
  instances=$(etcdctl ls --quorum --sort "$service") || return 1
  for key in $instances; do
    echo "  server ${key##*/} ${key##*/} check inter 1s"
  done
}

# exec-watch starts this script for each event, without waiting for the previous one. With the lock, only one
# updates at a time. Each reads the current state, so the last update is correct. Fails if there is no response.
update() { # BIND
  exec 9>"$HAPROXY_DIR/lock"
  flock 9
  exec 8>&- # Releases queue.lock, so that the next event can queue an update.
  write_config "$1" >"$config.new" || return 1
  ! cmp -s "$config.new" "$config" || return 0
  haproxy -c -q -f "$config.new" || return 0
  mv "$config.new" "$config"
  [ ! -s "$pid" ] || reload "$(cat "$pid")"
}

# HAProxy loses signals while it starts or reloads, so this repeats the signal until there is a new worker.
reload() { # PID
  worker=$(pgrep -n -P "$1") || :
  for _ in 1 2 3 4 5; do
    { flock 7 && kill -USR2 "$1" && sleep 1; } 7>"$HAPROXY_DIR/signal.lock" || return 1
    [ "$(pgrep -n -P "$1")" = "$worker" ] || return 0
  done
}

# Stops HAProxy between two reloads. During one, it would ignore the signal or leave its workers running.
stop() { # PID
  exec 7>"$HAPROXY_DIR/signal.lock"
  flock 7
  while kill "$1" 2>/dev/null; do sleep 0.2; done
}

if [ "${ETCD_WATCH_ACTION:-}" ]; then
  # If another update still waits for its turn, it will see this change too.
  exec 8>"$HAPROXY_DIR/queue.lock"
  flock -n 8 || exit 0
  # Must succeed, because nothing else repeats the update for this event.
  until update "$2"; do
    sleep 1
    kill -0 "$(cat "$pid")" || exit
  done
  exit
fi

# Writes the configuration now and after each event.
follow() { # SERVICE BIND
  watch=
  trap 'kill $watch 2>/dev/null; exit' TERM
  until [ -s "$pid" ]; do sleep 0.1; done # HAProxy can only be notified after its start.
  while :; do
    # The index is read before the instances, so the watch misses no change.
    index=$(etcdctl -o extended ls --quorum "$service" | sed -n 's/^Index: //p')
    # Without an index, the watch would miss changes that happen before it starts.
    [ "$index" ] || { sleep 1; continue; }
    (update "$2") || { sleep 1; continue; }
    # The watch ends if the cluster cannot be reached or has dropped the events since the index; then start again.
    etcdctl exec-watch --after-index "$index" --recursive "$service" -- sh "$0" "$@" & watch=$!
    wait "$watch" || sleep 1
  done
}

rm -f "$pid"
until [ -s "$config" ]; do
  etcdctl mkdir "$service" >/dev/null 2>&1 || : # Fails if it exists.
  (update "$2") || :
  [ -s "$config" ] || sleep 1
done
follow "$@" & follower=$!
haproxy -W -f "$config" -p "$pid" & proxy=$!
trap 'stop "$proxy" &' HUP INT TERM
status=0
wait "$proxy" || status=$?
while kill -0 "$proxy" 2>/dev/null; do wait "$proxy" || status=$?; done
kill "$follower"
wait
exit "$status"
