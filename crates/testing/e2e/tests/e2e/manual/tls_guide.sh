# Shell functions that play the operator and the clients of the TLS guide.
# `$enter_NAME` is the option of nsenter for a member's machine, and `$host_NAME` its address.

# etcd --config-file pki/NAME/etcd.yaml: starts the member on its machine.
etcd() {
    name=$(basename "$(dirname "$2")")
    cd "machines/$name" && eval "exec nsenter \"\$enter_$name\" etcd \"\$@\""
}

# After each command, copies one directory at a time, with requests in between.
etcdutl() {
    command etcdutl "$@" || return
    for name in m1 app m2 m3 m4; do
        test -d "pki/$name" || continue
        mkdir -p "machines/$name/pki/$name"
        for file in "pki/$name"/*; do
            cp "$file" "machines/$name/next" && mv "machines/$name/next" "machines/$name/$file" || return
        done
        await_requests
    done
}

wait_until_healthy() {
    (. pki/admin/env && retry etcdctl doctor)
}

# The members that run, or are about to.
hosts() {
    echo "$host_m1 $host_m2 $host_m3"
    if test -f m4.log && grep -q 'ready to serve client requests' m4.log; then echo "$host_m4"; fi
}

# put HOST DIRECTORY: writes a key over a new connection.
put() {
    curl -sS --fail-with-body --noproxy '*' --cacert "$2/ca.pem" --cert "$2/identity.pem" \
        "https://$1:2379/v3/kv/put" --data '{"key":"aw=="}'
}

start_load() {
    etcdutl cert client pki app || return
    cp -r pki/admin old-admin
    mkdir round
    : > rounds
    : > failures

    # curl reads its identity twice, so each round has a copy that does not change.
    while true; do
        cat machines/app/pki/app/ca.pem > round/ca.pem
        cat machines/app/pki/app/identity.pem > round/identity.pem
        for host in $(hosts); do
            put "$host" round > response 2>&1 || { echo "$host:"; cat response; } >> failures
        done
        echo >> rounds
    done &
    start_watch_of app
}

# Waits for a round of requests that begins after this call.
await_requests() {
    test -f rounds || return 0
    wanted=$(($(wc -l < rounds) + 2))
    until test "$(wc -l < rounds)" -ge "$wanted"; do sleep 0.02; done
}

start_watch_of() {
    : > "$1.watch"
    (. "pki/$1/env" && exec etcdctl watch k) > "$1.watch" 2> "$1.errors" &
    until test -s "$1.watch"; do sleep 0.02; done
}

check_outcome() {
    ! grep '' failures app.errors || return
    test "$(etcdctl member list | grep -c started)" = 4 || return
    grep -q 'closing connection with a revoked certificate.*alice' m?.log || return

    # The watch of the client that was not revoked goes on.
    events=$(wc -l < app.watch)
    until test "$(wc -l < app.watch)" -gt "$events"; do sleep 0.02; done

    # The old CAs are no longer trusted, in either direction.
    ! put "$host_m1" old-admin || return
    cp pki/admin/ca.pem old-admin
    ! put "$host_m1" old-admin
}
