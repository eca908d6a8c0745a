#!/bin/sh
# exchange.sh TARGET COMMAND [ARGUMENT...]
#
# Exchanges all members of a running cluster for another program, one at a time. TARGET is etch, or a
# release of etcd from 3.4 to 3.7. COMMAND gets the name of a member as its last argument. It must
# stop that member with SIGTERM, and start the new program with the same settings and directory:
#   exchange.sh etch sh -c 'ssh "$1" "sudo apt install -y ./etch.deb && sudo systemctl restart etcd"' -
#
# It stops at the first failure, with at most one member down. It needs etch's etcdctl and etcdutl.
#
# ETCDCTL_ENDPOINTS  client URLs of the cluster, separated by commas
# ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER  as for etcdctl
# EXCHANGE_TIMEOUT   seconds that a member may take to become healthy (120)
set -eu
export ETCDCTL_API=3
[ $# -ge 2 ] || { echo "usage: $0 TARGET COMMAND [ARGUMENT...]" >&2; exit 64; }
target=$1
shift

# wait_until_ready URLS IS_LEARNER: a voter is healthy when it has caught up with the leader. A learner
# refuses health checks, and no quorum depends on it.
wait_until_ready() {
  deadline=$(($(date +%s) + ${EXCHANGE_TIMEOUT:-120})) check=health
  [ "$2" = false ] || check=status
  until answer=$(ETCDCTL_ENDPOINTS=$1 etcdctl endpoint "$check" 2>&1); do
    [ "$(date +%s)" -lt "$deadline" ] || { echo "$answer" >&2; exit 1; }
    sleep 0.5
  done
}

etcdutl check upgrade "$ETCDCTL_ENDPOINTS" --to "$target" --user "${ETCDCTL_USER:-}" \
  --cacert "${ETCDCTL_CACERT:-}" --cert "${ETCDCTL_CERT:-}" --key "${ETCDCTL_KEY:-}"
# Each line has ID, status, name, peer URLs, client URLs and whether the member is a learner.
members=$(etcdctl member list | sed 's/, /|/g')
# The list is on descriptor 3, so that COMMAND keeps the standard input.
while IFS='|' read -r _ _ name _ urls is_learner <&3; do
  while IFS='|' read -r _ _ _ _ other_urls other_is_learner <&4; do
    wait_until_ready "$other_urls" "$other_is_learner"
  done 4<<END
$members
END
  echo "exchanging $name"
  "$@" "$name" 3<&-
  wait_until_ready "$urls" "$is_learner"
done 3<<END
$members
END
echo "all members run $target"
