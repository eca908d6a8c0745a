# Shell functions that the commands of the transcripts call.

# input: copies standard input to descriptor 3. Commands in the background read from there, because the shell starts
# them without standard input.
input() {
    exec 3<&0
}

# first N COMMAND...: runs a command until it has printed N lines, then stops it. A command that ends by itself must
# print fewer, or it could be stopped before it has set its exit code.
first() {
    count=$1
    shift
    : > .first
    input
    "$@" <&3 > .first &
    until test "$(wc -l < .first)" -ge "$count" || ! kill -0 $! 2> .errors; do sleep 0.02; done
    kill -KILL $! 2> .errors
    wait $! 2> .errors
    code=$?
    head -n "$count" .first
    # 137 is the exit code after SIGKILL, which this function has sent.
    test $code = 137 || return $code
}

# begin COMMAND...: starts a command in the background with its output in the file `out`, and waits for the first output.
begin() {
    rm -f out
    input
    "$@" <&3 > out &
    until test -s out; do sleep 0.02; done
}

# finish SIGNAL PROCESS: sends a signal to a process, waits until the process ends, and prints its exit code.
finish() {
    kill -"$1" "$2"
    wait "$2"
    echo "ended with $?"
}

# follower N: prints column N of `endpoint status` for a member that is not the leader. Column 1 is the URL, 2 the ID.
follower() {
    etcdctl endpoint status | grep 'false, false' | head -n 1 | cut -d, -f "$1" | tr -d ' '
}
