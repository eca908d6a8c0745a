//! Real go-zero, Kratos, Traefik and Prometheus. `.ci/full` provides the first three.

use e2e::Program;

use super::{Site, wait_for};

/// Starts Traefik so that it contacts none of its makers' servers.
const TRAEFIK: &str =
    "$CLIENTS_TRAEFIK --global.checknewversion=false --global.sendanonymoususage=false";

/// Traefik's dynamic configuration, with a placeholder for the address of the backend.
const ROUTES: &str = "
http:
  routers:
    secure: {rule: Path(`/secure`), service: web, tls: {}}
    open: {rule: Path(`/open`), service: web, middlewares: []}
    short: {rule: PathPrefix(`/short`), service: web, middlewares: [strip]}
  middlewares:
    strip:
      stripPrefix: {prefixes: [/short]}
  services:
    web:
      loadBalancer:
        servers:
          - url: http://BACKEND
";

#[test]
fn go_zero_and_kratos_find_our_instances_and_we_list_theirs() {
    let site = Site::start("service-frameworks", Program::Ours);
    let host = site.cluster.addresses().claim();
    let binary = format!("$CLIENTS_DIR/frameworks {}", site.cluster.member(0).client());
    let flags = format!("--address {host} --port 9000 --check grpc --layout go-zero,kratos");
    let ours = site.shell.start(&format!(
        "etcdctl service run ours.rpc {flags} -- {binary} serve-plain {host}:9000"
    ));
    wait_for(&ours, ": registered", 1);
    for (framework, port) in [("go-zero", 9001), ("kratos", 9002)] {
        let called = site.shell.ok(&format!("{binary} call-{framework} ours.rpc"));
        assert!(called.contains(&format!("SERVING at {host}:9000")), "{called}");
        let _theirs = site.shell.start(&format!("{binary} serve-{framework} {host}:{port}"));
        let expected = format!("ours.rpc {host}:9000\ntheirs.rpc {host}:{port}\n");
        site.wait_output(&format!("etcdctl service list --layout {framework}"), &expected);
    }
}

#[test]
fn traefik_and_prometheus_find_our_instances() {
    let site = Site::start("service-traefik", Program::Ours);
    let (host, member) = (site.cluster.addresses().claim(), site.cluster.member(0).client());
    site.shell.ok("etcdctl put traefik/http/routers/r/rule 'PathPrefix(`/`)'; etcdctl put traefik/http/routers/r/service web");
    let _instances = [8001, 8002].map(|port| {
        site.shell.ok(&format!("mkdir {port}; echo 'port {port}' > {port}/index.html"));
        let flags = format!("--address {host} --port {port} --layout traefik");
        site.shell.start(&format!(
            "etcdctl service run web {flags} -- python3 -m http.server -b {host} -d {port} {port}"
        ))
    });
    let flags =
        format!("--entrypoints.web.address={host}:8000 --providers.etcd.endpoints={member}");
    let _traefik = site.shell.start(&format!("{TRAEFIK} {flags}"));
    site.wait_output(&format!("curl -s {host}:8000 {host}:8000 | sort"), "port 8001\nport 8002\n");

    let discovery = format!("[{{url: 'http://{member}/etch/services/prometheus'}}]");
    site.write(
        "prometheus.yml",
        &format!("scrape_configs: [{{job_name: web, http_sd_configs: {discovery}}}]"),
    );
    let flags = format!(
        "--config.file prometheus.yml --storage.tsdb.path data --web.listen-address {host}:9090"
    );
    let _prometheus = site.shell.start(&format!("prometheus {flags}"));
    site.wait_output(
        &format!("curl -s {host}:9090/api/v1/targets | grep -o ':800./metrics' | sort -u"),
        ":8001/metrics\n:8002/metrics\n",
    );
}

#[test]
fn traefik_serves_the_same_routes_from_a_file_and_from_its_applied_copy() {
    let site = Site::start("apply-traefik", Program::Ours);
    let (host, member) = (site.cluster.addresses().claim(), site.cluster.member(0).client());
    site.shell.ok("mkdir www; touch www/secure www/open");
    let _backend = site.shell.start(&format!("python3 -m http.server -b {host} -d www 8000"));
    site.write("routes.yaml", &ROUTES.replace("BACKEND", &format!("{host}:8000")));
    site.shell.ok("etcdctl apply traefik/ routes.yaml --yes");

    let providers = ["file.filename=routes.yaml".to_owned(), format!("etcd.endpoints={member}")];
    for (port, provider) in (8001..).zip(providers) {
        let flags = format!("--entrypoints.web.address={host}:{port} --providers.{provider}");
        let _traefik = site.shell.start(&format!("{TRAEFIK} {flags}"));

        // Only `secure` is served with TLS, and it is not served without.
        let paths = "secure open short/open";
        let request = format!("curl -sk -o /dev/null -w '%{{http_code}} ' $s://{host}:{port}/$p");
        site.wait_output(
            &format!("for s in http https; do for p in {paths}; do {request}; done; done"),
            "404 200 200 200 404 404 ",
        );
    }
}
