use super::*;

#[test]
fn valid_urls_parse_into_host_port_and_socket_path_and_round_trip() {
    let cases = [
        ("http://10.0.0.1:2380", "10.0.0.1", 2380, ""),
        (" http://localhost:80 ", "localhost", 80, ""),
        ("HTTP://Host.Example:1", "Host.Example", 1, ""),
        ("http://[::1]:2379", "::1", 2379, ""),
        ("http://:2379", "", 2379, ""),
        ("http://a:", "a", 0, ""),
        ("https://a:1", "a", 1, ""),
        ("http://u:p@a:1?x#y", "a", 1, ""),
        ("http://[10.0.0.1]:1", "10.0.0.1", 1, ""),
        ("unix:///run/etcd@a.sock", "", 0, "/run/etcd@a.sock"),
        ("unix:///run/etcd.sock", "", 0, "/run/etcd.sock"),
        ("unix:/run/etcd.sock", "", 0, "/run/etcd.sock"),
        ("unix://etcd.sock", "", 0, "etcd.sock"),
        ("unixs://localhost:123", "", 0, "localhost:123"),
    ];
    for (input, host, port, socket) in cases {
        let url = EndpointUrl::parse(input).unwrap();
        assert_eq!((url.host(), url.port(), url.socket_path()), (host, port, socket), "{input}");
        assert_eq!(EndpointUrl::parse(url.as_str()).unwrap(), url, "{input}");
    }
    assert_eq!(EndpointUrl::parse("HTTP://Host:1").unwrap().as_str(), "http://Host:1");
    assert_eq!(EndpointUrl::parse("http://[::1]:1").unwrap().address(), "[::1]:1");
}

#[test]
fn invalid_urls_are_refused_with_gos_error_messages() {
    let cases = [
        ("", "URL scheme must be http, https, unix, or unixs: "),
        ("foo", "URL scheme must be http, https, unix, or unixs: foo"),
        ("ftp://a:1", "URL scheme must be http, https, unix, or unixs: ftp://a:1"),
        ("localhost:1", "URL scheme must be http, https, unix, or unixs: localhost:1"),
        ("127.0.0.1:1", "parse \"127.0.0.1:1\": first path segment in URL cannot contain colon"),
        (":1", "parse \":1\": missing protocol scheme"),
        ("http://a", "URL address does not have the form \"host:port\": http://a"),
        ("http://::1:80", "URL address does not have the form \"host:port\": http://::1:80"),
        ("http:a", "URL address does not have the form \"host:port\": http:a"),
        ("http://a:b", "parse \"http://a:b\": invalid port \":b\" after host"),
        ("http://a:70000", "parse \"http://a:70000\": invalid port \":70000\" after host"),
        ("http://a b:1", "parse \"http://a b:1\": invalid character \" \" in host name"),
        ("http://[::1:1", "parse \"http://[::1:1\": missing ']' in host"),
        ("http://%H:1", "parse \"http://%H:1\": invalid character \"%\" in host name"),
        ("http://a:1/", "URL must not contain a path: http://a:1/"),
        ("unix://", "URL must name a socket path: unix://"),
        ("unix:rel", "URL must name a socket path: unix:rel"),
        (
            "http://a\u{7}:1",
            "parse \"http://a\\u{7}:1\": net/url: invalid control character in URL",
        ),
    ];
    for (input, text) in cases {
        assert_eq!(EndpointUrl::parse(input).unwrap_err().to_string(), text);
    }
}

#[test]
fn url_lists_are_sorted_and_deduplicated() {
    let urls = EndpointUrl::parse_list("http://b:2,http://a:10,http://b:2, http://a:1").unwrap();
    let texts: Vec<_> = urls.iter().map(EndpointUrl::as_str).collect();
    assert_eq!(texts, ["http://a:1", "http://a:10", "http://b:2"]);
    assert!(EndpointUrl::parse_list("http://a:1,").is_err());
}

proptest::proptest! {
    #[test]
    fn the_url_parser_never_panics_on_random_input(
        input in ".{0,40}",
        tail in "[a-z:/\\[\\]@?# 0-9]{0,20}"
    ) {
        let _ = EndpointUrl::parse(&input);
        let _ = EndpointUrl::parse(&format!("http://{tail}"));
        let _ = EndpointUrl::parse(&format!("unix:{tail}"));
    }
}

#[test]
fn passwords_in_urls_are_masked() {
    for (text, shown) in [
        ("--discovery-proxy=http://u:p@w@h:1/x@y", "--discovery-proxy=http://u:xxxxx@h:1/x@y"),
        ("http://u@h:1", "http://u@h:1"),
        ("http://h:1/a:b@c", "http://h:1/a:b@c"),
        ("u:p@h", "u:p@h"),
    ] {
        assert_eq!(without_password(text), shown);
    }
}

#[test]
fn endpoints_are_split_with_or_without_a_scheme() {
    for (text, expected) in [
        ("a:1", (None, "a", Some("1"), "")),
        ("HTTPS://u:p@[fe80::1%25lo]/x?y", (Some("https"), "fe80::1%lo", None, "/x")),
        ("/up?to=http://x", (None, "", None, "/up")),
        ("unix:/run/a", (Some("unix"), "", None, "/run/a")),
        ("unix:2379", (None, "unix", Some("2379"), "")),
    ] {
        let url = Url::split(text);
        assert_eq!((url.scheme(), &*url.hostname(), url.port(), url.path), expected, "{text}");
    }
}
