# Shell functions that only the compared transcripts call.

# A variable that is not set would make both runs fail alike.
set -u
launch=
ALL=$ETCDCTL_ENDPOINTS
unset ETCDCTL_ENDPOINTS

# v2 [@N] ARGUMENT..., v3 [@N] ARGUMENT...: runs etcdctl with this API, and all members or member N as its endpoints.
# v3 always runs Debian's etcdctl.
v2() { client 2 etcdctl "$@"; }
v3() { client 3 "$DEBIAN_CLIENT" "$@"; }
client() {
    local api="$1" program="$2" endpoints="$ALL"
    shift 2
    case $1 in @*) eval "endpoints=\$E${1#@}"; shift ;; esac
    $launch env ETCDCTL_API="$api" "$program" --endpoints="$endpoints" "$@"
}

# revision, index: print the current revision of v3 and the current index of v2.
revision() { v3 get none -w json | sed 's/.*"revision":\([0-9]*\).*/\1/'; }
index() { curl -si "$E0/v2/keys?quorum=true" | sed -n 's/^X-Etcd-Index: \([0-9]*\).*/\1/ip'; }
