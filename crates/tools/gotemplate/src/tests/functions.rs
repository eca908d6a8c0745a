//! The functions, as the manuals of confd and consul-template describe them.

use super::check;
use crate::Dialect::{Confd, Consul};

#[test]
fn confd_key_functions_return_stored_keys_and_values() {
    check(
        Confd,
        r#"
        {{getv "/app/no" "x"}} {{exists "/app/up"}} {{exists "/app/empty"}} → x false true
        {{get "/app/name"}} {{(get "/app/name").Key}} → {/app/name shop} /app/name
        {{(get "/app/name").Nope}} ✗ can't evaluate field Nope in type memkv.KVPair
        {{range gets "/app/up/*"}}{{base .Key}}{{end}} → abc
        {{range reverse (gets "/app/up/?")}}{{base .Key}}{{end}} → cba
        {{getvs "/app/*/[^a]"}} {{getvs "/*/*/*/h*t"}} → [10.0.0.1 10.0.0.2] [db1]
        {{ls "/app"}} {{lsdir "/app/"}} {{ls "/"}} {{lsdir "/"}} → [db empty j name num up] [db up] [raw] []
        {{reverse (ls "/app/up")}} → [c b a]
        {{(index (sortKVByLength (gets "/app/*")) 0).Key}} → /app/j
        {{cgetv "/app/name"}} ✗ function "cgetv" not defined: etch does not decrypt values; store them unencrypted, protected by etcd's roles and TLS
        {{key "/app/name"}} ✗ it is consul-template's, and works only with -template
        "#,
    );
}

#[test]
fn confd_helper_functions_return_the_expected_results() {
    check(
        Confd,
        r#"
        {{$j := json (getv "/app/j")}}{{$j.o.k}} {{$j.big}} {{$j.id}} → v 12345678 18446744073709551615
        {{$j := json (getv "/app/j")}}{{eq $j.n 3.0}} {{printf "%.0f %v" $j.big $j.big}} → true 12345678 12345678
        {{eq (json (getv "/app/j")).n 3}} ✗ incompatible types for comparison: float64 and int
        {{json (getv "/app/j") | toJson}} → {"big":12345678,"id":18446744073709551615,"n":3,"o":{"k":"v"}}
        {{json ""}} ✗ unexpected end of JSON input
        {{index (jsonArray "[4,5]") 1}} {{(map "a" 1).a}} → 5 1
        {{map "a"}} ✗ invalid map call
        {{map 1 2}} ✗ map keys must be strings
        {{join (jsonArray "[]") ","}} ✗ wrong type for value; expected []string; got []interface {}
        {{split "a,b" ","}} {{len (split "" ",")}} {{replace "aaa" "a" "b" 2}} → [a b] 1 bba
        {{trimSuffix "a.cf" ".cf"}} {{contains "abc" "b"}} {{toUpper "aé"}} → a true AÉ
        {{base "/a/b"}} {{base ""}} {{dir "/a/b"}} {{dir "a"}} → b . /a .
        {{parseBool "1"}} {{atoi "12"}} {{sub 1 2.0}} {{mod -7 3}} {{seq 1 3}} {{seq 3 1}} → true 12 -1 -1 [1 2 3] []
        {{parseBool "yes"}} ✗ strconv.ParseBool: parsing "yes": invalid syntax
        {{add "2" 1}} ✗ expected integer; found "2"
        {{add 1}} ✗ wrong number of args for add: want 2 got 1
        {{div 1 0}} ✗ runtime error: integer divide by zero
        {{sortByLength (split "ccc,a,bb" ",")}} → [a bb ccc]
        {{base64Encode "a b?"}} {{base64Decode "YSBiPw=="}} → YSBiPw== a b?
        {{base64Decode "YSBiPw"}} ✗ illegal base64 data at input byte 4
        {{getv "/app/empty" | default "d" | quote}} {{default 1 2}} {{ternary 1 2 false}} → "d" 2 2
        {{indent 2 "a\n\nb"}}|{{nindent 1 "c"}} {{squote "it's"}} →   a⏎  ⏎  b|⏎ c 'it''s'
        {{trimPrefix "/a/b" "/a"}} {{regexMatch "^\\w+$" "é"}} {{regexFind "\\d+" "a12"}} → /b false 12
        {{coalesce "" 0 "c"}} {{empty ""}} {{dict "a" (list 1 nil) | toJson}} → c true {"a":[1,null]}
        {{regexFind "[[:a]+" "b[:a"}} {{regexFind "[[:digit:]]{" "a1{"}} → [:a 1{
        {{regexMatch "(" ""}} ✗ error parsing regexp: unclosed group: `(`
        "#,
    );
}

#[test]
fn templates_can_read_environment_variables_files_and_host_addresses() {
    let (directory, host) = (env!("CARGO_MANIFEST_DIR"), nix::unistd::gethostname().unwrap());
    let table = r#"
        {{getenv "CARGO_PKG_NAME" "x"}} {{getenv "NO_SUCH" "x"}} [{{getenv "a=\x00"}}] → gotemplate x []
        {{fileExists "DIRECTORY"}} {{fileExists "DIRECTORY/no"}} {{hostname}} → true false HOST
        {{lookupIP "127.0.0.1"}} {{lookupIPV6 "127.0.0.1"}} {{lookupIPV6 "::1"}} {{lookupIP ""}} → [127.0.0.1] [] [::1] []
        {{lookupIfaceIPV4 "lo"}} [{{lookupIfaceIPV6 "no such"}}] → 127.0.0.1 []
        {{lookupIPV4 "localhost"}} {{lookupSRV "a" "tcp" "no..name"}} → [127.0.0.1] []
        "#;
    check(Confd, &table.replace("DIRECTORY", directory).replace("HOST", &host.to_string_lossy()));
    let table = r#"
        {{env "CARGO_PKG_NAME"}} {{envOrDefault "NO_SUCH" "x"}} [{{env "NO_SUCH"}}] → gotemplate x []
        {{mustEnv "NO_SUCH"}} ✗ required environment variable NO_SUCH is empty
        {{slice (file "DIRECTORY/Cargo.toml") 0 9}} → [package]
        {{file "DIRECTORY"}} ✗ not a regular file
        {{len timestamp}} {{len (timestamp "unix")}} {{timestamp "MST"}} → 20 10 UTC
        "#;
    check(Consul, &table.replace("DIRECTORY", directory));
}

#[test]
fn the_service_function_lists_instances_in_confd_and_consul_templates() {
    let table = r#"
        {{range service "web"}}{{.Name}} {{.ID}} {{.Address}}:{{.Port}} {{.Tags}} {{.Weight}} {{.Priority}};{{end}} → web a 10.0.0.1:80 [eu] 100 10;web b 10.0.0.2:81 [eu v1.2] 5 1;
        {{range service "v1.2.web"}}{{.ID}}{{end}} {{len (service "eu.web")}} {{service "us.web"}} → b 2 []
        {{range service "eu.db"}}{{.Node}} {{.NodeAddress}} {{.Status}}{{end}} → main db.example passing
        {{len (service "web" "any")}} {{len (service "web|passing,warning")}} {{service "web|critical"}} → 2 2 []
        {{range service "no"}}x{{else}}none{{end}} {{service ""}} → none []
        {{range services}}{{.Name}}{{.Tags}} {{end}}. → eu.db[] web[eu v1.2] .
        {{range $tag, $all := service "web" | byTag}}{{$tag}}={{len $all}};{{end}} → eu=2;v1.2=1;
        {{range service "web"}}[{{.ServiceMeta.no | toUpper}}]{{end}} {{len (service "web" | byTag).no}} → [][] 0
        {{service "web@dc1"}} ✗ web@dc1: there are no datacenters; only a layout such as @kratos may follow the name
        {{range service "web"}}{{.Adress}}{{end}} ✗ can't evaluate field Adress in type Instance
        "#;
    check(Confd, table);
    check(Consul, table);
    assert!(
        super::render(Confd, b"{{service \"a/b\"}}").unwrap_err().contains("invalid service name")
    );
}

#[test]
fn consul_template_key_functions_return_stored_keys_and_values() {
    check(
        Consul,
        r#"
        {{key "app/name"}} {{key "/app/name"}} {{key "bare/a"}} {{key "/bare/a"}} → shop shop 1 1
        {{key "app/no"}} ✗ t:1:2: executing "t" at <key "app/no">: error calling key: key does not exist: app/no
        {{keyOrDefault "app/no" "d"}} {{keyOrDefault "app/empty" "d"}} {{keyOrDefault "app/num" "d"}} → d d 10
        {{keyExists "app/empty"}} {{keyExists "app/up"}} → true false
        {{range ls "app"}}{{.Key}} {{end}}{{ls "no"}} → empty j name num []
        {{range tree "app/db/"}}{{.Path}} {{.Key}}={{.Value}}{{end}} → /app/db/eu/host eu/host=db1
        {{len (safeTree "app")}} {{(tree "app" | explode).db.eu.host}} → 8 db1
        {{range $name, $pairs := tree "app" | byKey}}{{$name}}:{{range $pairs}}{{.Key}} {{end}}{{end}}. → db:eu/host up:a b c .
        {{with key "app/j" | parseJSON}}{{.o.k}} {{.big}} {{.n | add 1}}{{end}} → v 12345678 4
        {{secret "a"}} ✗ function "secret" not defined: it needs Consul, Nomad or Vault
        {{getv "/a"}} ✗ it is confd's, and works only in the template of a resource
        "#,
    );
}

#[test]
fn consul_template_helper_functions_return_the_expected_results() {
    check(
        Consul,
        r#"
        {{" a,b " | split "," | join "+"}} {{split "," ""}} {{splitToMap "," "=" "a=1,b"}} → a+b [] map[a:1]
        {{"a b" | contains "b"}} {{in (split "," "a,b") "c"}} {{parseJSON "[1]" | contains 1.0}} → true false true
        {{$l := split "," "a,b"}}{{$m := split "," "b,c"}}{{containsAny $l $m}} {{containsAll $l $m}} {{containsNone $l $m}} {{containsNotAll $l $m}} → true false false true
        {{5 | subtract 2}} {{7 | divide 2}} {{7 | divide 2.0}} {{7 | modulo 4}} {{multiply 2 3}} {{minimum 1 2}} {{maximum 1 2}} → 3 3 3.5 3 6 1 2
        {{add "1" 1}} ✗ expected a number; got string
        {{loop 2}} {{loop "1" 3}} {{parseInt ""}} {{parseFloat "1.5"}} {{parseBool ""}} {{parseJSON ""}} → [0 1] [1 2] 0 1.5 false map[]
        {{parseJSON "{\"a\":[\"<\"]}" | toJSONPretty}} {{toUnescapedJSON "<"}} → {⏎  "a": [⏎    "\u003c"⏎  ]⏎} "<"
        {{"a.b" | regexReplaceAll "(\\w)\\.(\\w)" "${2}_$1" | replaceAll "_" "-" | toTitle}} → B-A
        {{" xay " | trimSpace | trim "yx"}} {{trimPrefix "a" "ab"}} {{indent 1 "a\n\nb"}} → a b  a⏎⏎ b
        {{base64URLEncode "\xff"}} {{base64URLDecode "Pz8_"}} {{slice (sha256Hex "") 0 8}} → _w== ??? e3b0c442
        {{scratch.Set "a" 1}}{{scratch.SetX "a" 2}}{{scratch.Get "a"}} {{scratch.Key "b"}} → 1 false
        {{scratch.MapSet "m" "b" 1}}{{scratch.MapSetX "m" "b" 2}}{{scratch.MapSet "m" "a" 3}}{{scratch.MapValues "m"}} {{scratch.Get "m"}} → [3 1] map[a:3 b:1]
        {{scratch.Set "a" 1}}{{scratch.MapSet "a" "b" 1}} ✗ "a" is not a map
        "#,
    );
}
