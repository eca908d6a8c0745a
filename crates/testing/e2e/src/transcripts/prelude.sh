# Shell functions that the commands of the transcripts call.

PATH=$FILES:$PATH
NL='
'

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
    # A child of the previous command may still write to the old file.
    rm -f .first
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

# retry COMMAND...: repeats a command until it succeeds, and prints its last output.
retry() {
    until "$@" > "$FILES/retry.out" 2> "$FILES/retry.err"; do sleep 0.05; done
    cat "$FILES/retry.out"
    cat "$FILES/retry.err" >&2
}

# start JOB COMMAND...: starts a command in the background, under a name. Its standard input stays open. A command
# that is a function must put $launch before its program, so that signals reach that.
start() {
    local at="$FILES/$1"
    shift
    rm -f "$at.in"
    mkfifo "$at.in"
    : > "$at.out"
    (launch=exec; "$@") <> "$at.in" > "$at.out" 2> "$at.err" &
    echo $! > "$at.pid"
}

# say JOB WORD...: writes a line to the standard input of a job.
say() {
    local at="$FILES/$1"
    shift
    printf '%s\n' "$*" > "$at.in"
}

# await JOB TEXT: waits until a job has printed a text, and its last line is complete. Sets $rest to what follows it.
await() {
    until rest=$(cat "$FILES/$1.out"; echo .); case $rest in *"$2"*"$NL.") true ;; *) false ;; esac; do sleep 0.02; done
    rest=${rest%"$NL."}
    rest=${rest##*"$2"}
}

# await_lines JOB N: waits until a job has printed N lines, for about 30 seconds at most.
await_lines() {
    local tries=0
    until test "$(wc -l < "$FILES/$1.out")" -ge "$2" || test $((tries += 1)) -gt 1000; do sleep 0.02; done
}

# signal JOB SIGNAL: sends a signal to a job.
signal() {
    kill -"$2" "$(cat "$FILES/$1.pid")"
}

# collect JOB [COMMAND...]: waits until a job ends, and gives its output and exit code. Repeats a command until then.
collect() {
    local at="$FILES/$1" job code
    shift
    read -r job < "$at.pid"
    while test $# -gt 0 && kill -0 "$job" 2> /dev/null; do "$@" > /dev/null || return; done
    wait "$job" 2> /dev/null
    code=$?
    cat "$at.out"
    cat "$at.err" >&2
    return $code
}

# end JOB TEXT: waits until TEXT reaches the last line of the job's output, then kills the job and collects it.
# A match in an earlier line does not count, because the job could be killed before it has printed the rest.
end() {
    until await "$1" "$2"; case $rest in *"$NL"*) false ;; esac; do sleep 0.02; done
    signal "$1" KILL 2> /dev/null
    collect "$1"
}
