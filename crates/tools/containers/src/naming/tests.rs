use serde_json::{Value, json};

use super::*;

/// The container of the checklist, changed by words like those of `docker run`.
fn container(words: &str) -> Container {
    let mut json = json!({
        "Name": "/web1",
        "State": {"Running": true},
        "Config": {"Image": "shop:1", "Env": [], "Labels": {}, "ExposedPorts": {}},
        "HostConfig": {"NetworkMode": "default"},
        "NetworkSettings": {"IPAddress": "172.17.0.2", "Ports": {}},
    });
    let words: Vec<&str> = words.split_whitespace().collect();
    for pair in words.chunks(2) {
        apply(&mut json, pair[0], pair[1]);
    }
    serde_json::from_value(json).unwrap()
}

fn apply(json: &mut Value, flag: &str, value: &str) {
    let port = |text: &str| if text.contains('/') { text.into() } else { format!("{text}/tcp") };
    match flag {
        "-p" => {
            let parts: Vec<&str> = value.rsplitn(3, ':').collect();
            json["Config"]["ExposedPorts"][port(parts[0])] = json!({});
            let bindings = &mut json["NetworkSettings"]["Ports"][port(parts[0])];
            let mut all = bindings.as_array().cloned().unwrap_or_default();
            all.push(json!({"HostIp": parts.get(2).unwrap_or(&"0.0.0.0"), "HostPort": parts[1]}));
            *bindings = all.into();
        }
        "--expose" => {
            json["Config"]["ExposedPorts"][port(value)] = json!({});
            if json["HostConfig"]["NetworkMode"] == "default" {
                json["NetworkSettings"]["Ports"][port(value)] = Value::Null;
            }
        }
        "-e" => json["Config"]["Env"].as_array_mut().unwrap().push(value.into()),
        "-l" => {
            let (name, value) = value.split_once('=').unwrap();
            json["Config"]["Labels"][name] = value.into();
        }
        "--image" => json["Config"]["Image"] = value.into(),
        "--net" => {
            json["HostConfig"]["NetworkMode"] = value.into();
            json["NetworkSettings"]["IPAddress"] = "".into();
            if value.starts_with("lan") {
                json["NetworkSettings"]["Networks"] =
                    json!({"a": {"IPAddress": "10.8.0.2"}, value: {"IPAddress": "10.9.0.2"}});
            }
        }
        _ => panic!("{flag}"),
    }
}

/// Describes each instance as `SERVICE ID ADDRESS:PORT TAG|TAG`, or by its reason.
fn describe(container: &Container, flags: &str) -> Vec<String> {
    let has = |flag| flags.split(' ').any(|given| given == flag);
    let rules = Rules {
        hostname: "node1".to_owned(),
        ip: flags.split(' ').find_map(|flag| flag.strip_prefix("-ip=")).map(str::to_owned),
        is_internal: has("-internal"),
        is_ip_from_container: has("-ip-from-container"),
        ip_label: has("-useIpFromLabel").then(|| "ip".to_owned()),
        is_explicit: has("-explicit"),
    };
    let owner = self::container("--expose 9");
    let context = Context {
        host_address: (!has("homeless")).then(|| [192, 0, 2, 1].into()),
        host_ipv6: (!has("homeless")).then(|| "fd00::1".parse().unwrap()),
        network_owner: container.network_owner().map(|_| &owner),
        tags: if has("-tags") { "all" } else { "" },
    };
    let described = instances(container, &rules, context).into_iter().map(|found| match found {
        Ok(Instance { service, id, address, port, tags, .. }) => {
            format!("{service} {id} {address}:{port} {}", tags.join("|")).trim_end().to_owned()
        }
        Err(reason) => reason,
    });
    described.collect()
}

/// Each expected string is a suffix of one instance's description, or a prefix if it starts with
/// `^`.
#[track_caller]
fn check(rows: &[(&str, &str, &[&str])]) {
    for (words, flags, expected) in rows {
        let found = describe(&container(words), flags);
        let is_same = found.iter().zip(*expected).all(|(found, part)| match part.split_once('^') {
            Some((_, beginning)) => found.starts_with(beginning),
            None => found.ends_with(part),
        });
        assert!(is_same && found.len() == expected.len(), "{words} with {flags}: {found:?}");
    }
}

#[test]
fn ports_and_variables_determine_the_registered_services() {
    let ip = "-ip=192.0.2.7";
    check(&[
        /* 39 */ ("-p 8080:80", ip, &["^shop node1:web1:80 192.0.2.7:8080"]),
        /* 40 */ ("-p 8080:80 -p 8443:443", ip, &["^shop-80 ", "^shop-443 "]),
        /* 41 */
        ("-p 1:80 -p 2:443 -e SERVICE_NAME=front", ip, &["^front-80 ", "^front-443 "]),
        /* 42 */ ("-p 1:80 -p 2:443 -e SERVICE_80_NAME=http", ip, &["^http ", "^shop-443 "]),
        /* 43 */ ("-p 53:53/udp", ip, &["shop node1:web1:53:udp 192.0.2.7:53 udp"]),
        /* 44 */ ("-p 8080:80 -e SERVICE_ID=x", ip, &["^shop x "]),
        /* 45 */ ("-p 8080:80 -e SERVICE_IGNORE=false", ip, &[]),
        /* 46 */ ("-p 1:80 -p 2:443 -e SERVICE_443_IGNORE=1", ip, &["^shop-80 "]),
        /* 47 */ ("-p 8080:80 -l SERVICE_NAME=l -e SERVICE_NAME=e", ip, &["^l "]),
        /* 48 */ ("-p 8080:80", "-explicit", &[]),
        /* 49 */ ("-p 8080:80", "-ip=192.0.2.7 -internal", &["172.17.0.2:80"]),
        /* 50 */ ("--expose 80", ip, &[]),
    ]);
}

#[test]
fn the_most_specific_service_variable_takes_precedence() {
    check(&[
        ("-p 1:80 --image reg:5000/team/cart:1.2", "", &["^cart "]),
        ("-p 1:80 --image cart@sha256:ab", "", &["^cart "]),
        ("-p 1:80 --expose 81", "", &["^shop "]),
        ("-p 1:80 -e SERVICE_NAME=", "", &["^shop "]),
        (
            "-p 1:80 -e service_name=a -e SERVICE_80_CHECK_NAME=b -e SERVICE_X_NAME=c",
            "",
            &["^shop "],
        ),
        ("-p 1:80 -e SERVICE_name=a", "", &["^a "]),
        ("-p 1:80 -e SERVICE_80_NAME=e -l SERVICE_NAME=l", "", &["^e "]),
        ("-p 1:80 -e SERVICE_80_NAME=e -l SERVICE_80_NAME=l", "", &["^l "]),
        ("-p 1:80 -p 2:81 -e SERVICE_81_NAME=a", "-explicit", &["^a "]),
        ("-p 1:80 -p 2:81 -e SERVICE_IGNORE=1 -e SERVICE_81_IGNORE=", "", &["^shop-81 "]),
        ("-p 1:53 -p 1:53/udp -e SERVICE_53_udp_NAME=u -e SERVICE_53_NAME=t", "", &["^t ", "^u "]),
        ("-p 1:5 -p 2:6 -p 3:7 -e SERVICE_5_NAME=a -e SERVICE_5-6_NAME=r", "", {
            &["^a ", "^r ", "^shop-7 "]
        }),
        (r"-p 1:53/udp -e SERVICE_TAGS=,a\,b,,c", "-tags", &[" a,b|c|all|udp"]),
    ]);
}

#[test]
fn host_addresses_get_the_published_port_and_container_addresses_the_internal_port() {
    check(&[
        ("-p 8080:80", "", &["192.0.2.1:8080"]),
        ("-p 10.0.0.5:8080:80", "", &["10.0.0.5:8080"]),
        ("-p 10.0.0.5:8080:80", "-ip=192.0.2.7", &["192.0.2.7:8080"]),
        ("-p 127.0.0.1:1:80 -p :::2:80", "", &["fd00::1:2"]),
        ("-p :::2:80 -p 0.0.0.0:3:80", "", &["192.0.2.1:3"]),
        ("--expose 80", "-internal", &["172.17.0.2:80"]),
        ("-p 8080:80 --expose 81", "-ip-from-container", &["172.17.0.2:80"]),
        ("--net lan -p 8080:80", "", &["192.0.2.1:8080"]),
        ("--net lan -p 8080:80", "-internal", &["10.9.0.2:80"]),
        ("--net lan --expose 80", "-ip=192.0.2.7", &["10.9.0.2:80"]),
        ("--net host --expose 80", "", &["192.0.2.1:80"]),
        ("--net host --expose 80", "-internal", &["192.0.2.1:80"]),
        ("--net host -e SERVICE_80_NAME=a", "", &["a node1:web1:80 192.0.2.1:80"]),
        ("--net none --expose 80", "", &[]),
        ("--net container:c2 --expose 80", "", &["172.17.0.2:80"]),
        ("--net container:c2 -p 8080:80", "", &["192.0.2.1:8080"]),
        ("-p 8080:80 -l ip=10.1.0.3/24", "-useIpFromLabel -internal", &["10.1.0.3:80"]),
        ("-p 8080:80 -l ip=10.1.0.3", "-useIpFromLabel homeless", &["10.1.0.3:8080"]),
        ("-p 8080:80", "-useIpFromLabel", &["192.0.2.1:8080"]),
    ]);
}

#[test]
fn an_unreachable_address_is_refused_unless_set_with_the_ip_flag() {
    check(&[
        ("-p 8080:80", "homeless", &["^port 80/tcp: cannot find a reachable address"]),
        ("-p 127.0.0.1:8080:80", "", &["^port 80/tcp: it is published at 127.0.0.1"]),
        ("-p 127.0.0.1:8080:80", "-ip=127.0.0.1", &["127.0.0.1:8080"]),
        ("--net none --expose 80", "-internal", &["the container has no address"]),
        ("-p 1:80 -l ip=0.0.0.0/0", "-useIpFromLabel", &["^port 80/tcp: the label has no"]),
    ]);
    for host in ["", "::", "::1", "::ffff:127.0.0.1", "127.1", "0", "a.localhost.", "a\"b", "a b"] {
        assert!(!is_reachable(host), "{host}");
    }
    assert!(is_reachable("fd00::1") && is_reachable("node1.lan"));
}

#[test]
fn too_many_ports_variables_or_tag_bytes_are_refused() {
    let ports: String = (1..=1025).map(|port| format!("-p {port}:{port} ")).collect();
    check(&[
        (&ports, "", &["^it has more than 1024 ports"]),
        (&format!("{ports} -e SERVICE_2-2000_IGNORE=1"), "", &["^shop-1 "]),
        (&"-e SERVICE_ID=a ".repeat(2049), "", &["^it has more than 2048"]),
        (&format!("-p 1:1 -e SERVICE_TAGS={}", "a".repeat(4097)), "", &["exceed 4096 bytes"]),
    ]);
}
