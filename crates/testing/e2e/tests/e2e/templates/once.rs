//! Single runs: the checklist, destinations, commands, and files as people save them.

use e2e::{Cluster, Program};

use super::{Row, check, member};

#[rustfmt::skip]
const CHECKLIST: &[Row] = &[
    ("1", r#"umask 077; resource a "$NAME"; once; cat out/a; stat -c %a out/a; ls -A out"#,
        "exit 0|shop|644|a", "]: INFO Target config out/a has been updated\n"),
    ("2", r#"resource a "$NAME" 'reload_cmd = "echo r >> log"'; once; i=$(stat -c %i out/a); once
        [ $i = $(stat -c %i out/a) ] && cat log; ls -A out"#, "exit 0|exit 0|r|a", ""),
    ("3", r#"resource a '{{getv "/app/no"}}'; once; ls -A out"#, "exit 1", "key does not exist: /app/no"),
    ("13", r#"resource a '{{if true}}a'; once; ls -A out"#, "exit 1", "template: a:1:"),
    ("18", r#"resource a '{{getv "/name"}} {{ls "/"}}' 'prefix = "/app"' 'keys = ["/"]'; once; cat out/a"#,
        "exit 0|shop [name]", ""),
    ("19", r#"put /x/name x; resource a '{{getv "/name"}}' 'prefix = "/app"' 'keys = ["/"]'
        once -prefix /x; cat out/a"#, "exit 0|x", ""),
    ("20", r#"echo shop > out/a; chmod 644 out/a; resource a "$NAME" 'mode = "0600"'; once; stat -c %a out/a"#,
        "exit 0|600", "out/a has mode 0644 should be 0600"),
    ("21", r#"resource a "$NAME" 'mode = "644"'; once; stat -c %a out/a"#, "exit 0|644", ""),
    ("22", r#"echo > out/a; chmod 755 out/a; resource a "$NAME"; once; stat -c %a out/a"#, "exit 0|755", ""),
    ("23", r#"echo old > out/a; resource a "$NAME" 'check_cmd = "echo why >&2; exit 3"' 'reload_cmd = "touch out/r"'
        once; cat out/a; ls -A out"#, "exit 1|old|a", "ERROR Config check failed: exit status 3: why"),
    ("24", r#"resource a "$NAME" 'check_cmd = "grep shop {{.src}}"'; once; cat out/a"#, "exit 0|shop", ""),
    ("25", r#"resource a "$NAME" 'reload_cmd = "echo r >> log; [ -e mended ] || exit 4"'
        once; cat out/*; echo out/*; touch mended; once; once; cat log; ls -A out"#,
        "exit 1|shop|out/a|exit 0|exit 0|r|r|a", "exit status 4"),
    ("25, before the program runs", r#"resource a x 'reload_cmd = "echo r >> log; exit 4"'
        once; once; once; cat log; printf y > etc/templates/a; once"#, "exit 1|exit 1|exit 0|r|r|r|exit 1", "exit status 4"),
    ("25, not as confd", r#"echo x > t; for run in 1 2 3; do etcdctl template -once -template 't:out/a:exit 4'; echo $?; done"#,
        "1|1|1", "exit status 4"),
    ("26", r#"resource a "$NAME" 'check_cmd = "touch out/c"' 'reload_cmd = "touch out/r"'; once -noop; ls -A out"#,
        "--- /dev/null|+++ out/a|@@ -0,0 +1 @@|+shop|exit 0", "WARNING Noop mode enabled. out/a will not be modified"),
    ("27", r#"resource a "$NAME" 'check_cmd = "touch out/c"' 'reload_cmd = "touch out/r"'; once -sync-only; ls -A out"#,
        "exit 0|a", ""),
    ("28", r#"resource a "$NAME"; once -noop -keep-stage-file | tail -1; ls -A out | tr -d 0-9; cat out/.a*"#,
        "exit 0|.a|shop", ""),
    ("29", r#"resource a '{{getv "/no"}}'; resource b "$NAME"; once; ls -A out"#, "exit 1|b", "template: a:1:2: "),
    ("29, TOML", r#"resource a x 'mode = 06 44'; resource b "$NAME"; once; ls -A out"#,
        "exit 1|b", "Cannot process template resource etc/conf.d/a.toml - line 3, column "),
    ("31", r#"echo old > real; ln -s ../real out/a; resource a "$NAME"; once; readlink out/a; cat real"#,
        "exit 0|../real|shop", ""),
    ("32", r#"put /a/name a; put /b/name b; echo 'prefix = "/a"' > etc/confd.toml
        resource a '{{getv "/name"}} ' 'keys = ["name"]'; once -prefix /b; cat out/a; once; cat out/a"#,
        "exit 0|b exit 0|a", ""),
    ("33", r#"resource a "$NAME"; export CONFD_PREFIX=/b; once; cat out/a"#, "exit 0|shop", ""),
];

#[rustfmt::skip]
const COMMAND_LINES: &[Row] = &[
    ("wrong flag", "once -bogus", "exit 2", "flag provided but not defined: -bogus\nUsage of confd:\n"),
    ("version", "./confd -version | cut -c 1-12", "confd 0.16.0", ""),
    ("other backend", "once -backend redis", "exit 1", "FATAL -backend: Invalid backend \"redis\""),
    ("no confdir", "once -confdir none", "exit 1", "FATAL Cannot load template resources"),
    ("no config file", "resource a x; once -config-file none; ls out", "exit 1", "FATAL Cannot read -config-file none"),
    ("not a flag", "resource a x; once true -noop; ls out", "exit 2", "\"true\" is not a flag"),
    ("no resource", "once; rmdir etc/conf.d; once", "exit 0|exit 1", "WARNING Found no templates"),
    ("the fork", r#"resource a '{{getv "/a"}}' 'prefix = "/up"' 'keys = ["/"]'
        ./confd etcd --node $ETCDCTL_ENDPOINTS --onetime --config-file /dev/null --confdir etc --prefix /app; cat out/a"#,
        "10.0.0.9", ""),
    ("node beats endpoints", r#"resource a "$NAME"; n=$ETCDCTL_ENDPOINTS
        ETCDCTL_API=2 ETCDCTL_ENDPOINTS=unix://none etcdctl template -once -config-file /dev/null -confdir etc -backend etcdv3 -node $n; cat out/a"#,
        "shop", ""),
    ("no member", r#"echo old > out/a; resource a "$NAME"; resource b "$NAME"; ONCE="${ONCE% *} unix://none"; once; cat out/*"#,
        "exit 1|old", "ERROR No response from unix://none"),
    ("-template", r#"echo '{{key "app/name"}}{{range ls "/app/up"}} {{.Value}}{{end}}' > t
        etcdctl template -once -template 't:out/new/a:echo a:b'; cat out/new/a"#, "shop 10.0.0.9", "Output of `echo a:b`: a:b"),
    ("-dry", r#"echo '{{key "name"}}' > t; etcdctl template -once -dry -prefix /app -template 't:out/a:touch out/r'; ls out"#,
        "> out/a|shop", ""),
    ("absent key", r#"echo '{{key "/app/no"}}' > t; etcdctl template -once -template t:out/a; echo $?; ls out"#,
        "1", "/app/no"),
    ("fatal error", r#"echo '{{parseInt (key "/app/name")}}' > t; etcdctl template -template t:out/a; echo $?"#,
        "1", "FATAL template: t:1:"),
    ("both stores", r#"put /both/a 3; put /both/b 3; set2 /both/a 2; etcdctl mkdir /both/empty
        resource a '{{getvs "/*/*"}}{{ls "/both"}}' 'keys = ["/both", "/app/name", "/none"]'
        once; once -backend etcdv3; cat out/a; once -backend etcdv2"#,
        "exit 1|exit 0|[3 3 shop][a b]exit 1", "100: Key not found (/app)"),
    ("spare slashes", r#"put /marked/ directory; put /marked/a 1; put /marked//b 2
        resource a '{{getvs "/marked/*"}} {{getv "/marked"}}' 'keys = ["/marked"]'; once; cat out/a"#, "exit 0|[1 2] directory", ""),
    ("neighbours", r#"resource a '{{exists "/app-2/name"}}'; once; cat out/a"#, "exit 0|false", ""),
    ("txn keeps its prefix", "etcdctl t --help | sed -n 2p | cut -c 4-14", "etcdctl txn", ""),
];

#[rustfmt::skip]
const FAILURES: &[Row] = &[
    ("directory", r#"mkdir out/a; resource a x; once"#, "exit 1", "Cannot write out/a: it is a directory"),
    ("no directory", r#"resource a x 'dest = "no/a"'; once"#, "exit 1", "there is no directory "),
    ("pipe", r#"mkfifo out/a; resource a x; once"#, "exit 1", "it is not a regular file"),
    ("dangling link", r#"ln -s no out/a; resource a x; once; ls out"#, "exit 1|a", "a link to a file that does not exist"),
    ("looping link", r#"ln -s a out/a; resource a x; once"#, "exit 1", "out/a: too many levels of symbolic links"),
    ("named twice", r#"echo old > out/a; ln -s a out/b; resource a x; resource b y; resource c z; once; cat out/a out/c"#,
        "exit 1|old|z", "destination of both etc/conf.d/a.toml and etc/conf.d/b.toml"),
    ("in place", r#"echo a longer text > out/a; ln out/a link; resource a "$NAME" 'in_place = true' 'check_cmd = "grep shop {{.src}}"'
        once; cat link; ls -A out"#, "exit 0|shop|a", ""),
    ("killed check", r#"resource a x 'check_cmd = "kill -9 $$"'; once"#, "exit 1", "Config check failed: signal: killed"),
    ("no such owner", r#"resource a x 'owner = "no such"' 'gid = -1'; once; ls out"#,
        "exit 1", "there is no user \"no such\"; correct or remove the owner of out/a"),
    ("secret", r#"umask 0; resource a x 'mode = "0400"' 'check_cmd = "stat -c %a {{.src}} > log"'; once; cat log"#,
        "exit 0|400", ""),
    ("odd name", r#"resource a "$NAME" "dest = \"out/it's \$(x)\"" "check_cmd = \"grep shop '{{.src}}'\"" 'reload_cmd = "cp {{.dest}} log"'
        once; cat log"#, "exit 0|shop", ""),
    ("a value is no command", r#"put /odd '$(touch out/x) {{.src}}'; resource a '{{getv "/odd"}}' 'keys = "/odd"' 'check_cmd = "echo {{getv \"/odd\"}} > log"'
        once; cat log; ls out"#, "exit 0|{{getv /odd}}|a", ""),
    ("one reload", r#"for n in a b c; do resource $n $n 'reload_cmd = "cat out/* >> log"'; done; once; cat log"#, "exit 0|abc", ""),
    ("hanging check", r#"mkfifo held; resource a x 'check_cmd = "sleep 100 > held & wait"'; cat held &
        once -check-cmd-timeout 300ms; : <> held; wait; ls -A out"#, "exit 1", "Config check failed: killed after 300ms"),
    ("10 MB", r#"resource a x 'check_cmd = "head -c 10000000 /dev/zero; echo end; false"'; once"#, "exit 1", "\\0end (out/a is unchanged"),
    ("daemon", r#"mkfifo go done; resource a x 'reload_cmd = "(cat go; echo a && echo alive > done) &"'
        once; timeout 20 sh -c 'echo > go; cat done'"#, "exit 0|alive", ""),
    ("Windows", r#"printf '\357\273\277[Template]\r\nSrc = "a"\r\nDest = "out/a"\r\nKeys = ["app/"]\r\n' > etc/conf.d/a.toml
        printf '\357\273\277{{getv "/app/name"}}' > etc/templates/a; once; cat out/a"#, "exit 0|shop", ""),
    ("UTF-16", r#"resource a "$NAME"; iconv -t UTF-16 etc/conf.d/a.toml > t; mv t etc/conf.d/a.toml; once
        iconv -t UTF-16LE etc/templates/a > t; mv t etc/templates/a; once; cat out/a"#, "exit 0|exit 1|shop", "save the file as UTF-8"),
    ("misspelled", r#"resource a x 'perms = "0600"'; resource b x 'check_command = "false"'; resource c x 'name = "c"'
        resource d x; { echo 'mode = "0600"'; cat etc/conf.d/d.toml; } > t; mv t etc/conf.d/d.toml
        once; ls -A out"#, "exit 1|c", "unknown field \"perms\""),
    ("misspelled setting", r#"resource a x; echo 'dry_run = true' > etc/confd.toml; once; ls -A out"#,
        "exit 1", "unknown field \"dry_run\""),
    ("no template", r#"resource a x; rm etc/templates/a; once"#, "exit 1", "Missing template: etc/templates/a"),
    ("a volume of Kubernetes", r#"resource a x; cd etc/conf.d; mkdir ..1; mv a.toml ..1; ln -s ..1 ..data; ln -s ..data/a.toml .
        ln -s . loop; cd ../..; once; cat out/a"#, "exit 0|x", ""),
];

#[test]
fn confd_resources_and_templates_are_rendered() {
    check(&member(), CHECKLIST);
}

#[test]
fn valid_flags_and_backends_are_accepted_and_invalid_ones_rejected() {
    check(&member(), COMMAND_LINES);
}

#[test]
fn unusual_files_and_failing_commands_are_handled() {
    check(&member(), FAILURES);
}

#[test]
fn a_permitted_key_is_readable_with_or_without_a_leading_slash() {
    let script = r#"put /app/name shop
        { etcdctl user add root:r; etcdctl user grant-role root root; etcdctl user add u:p; etcdctl role add r
          etcdctl role grant-permission r read /app/ --prefix; etcdctl user grant-role u r; etcdctl auth enable; } >&2
        echo '{{key "app/name"}} {{key "/app/name"}} {{keyOrDefault "/app/no" "d"}} {{len (ls "app")}}' > t
        echo '{{keyOrDefault "/other" "d"}}' > u
        etcdctl --user u:p template -once -backend etcdv3 -template t:out/t -template u:out/u; echo $?; cat out/*"#;
    let cluster = Cluster::start("templates", Program::Ours, 1);
    check(&cluster, &[("one spelling", script, "1|shop shop d 1", "permission denied")]);
}
