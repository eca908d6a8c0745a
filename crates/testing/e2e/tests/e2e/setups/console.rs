//! Opens every view of the console on the tutorial's cluster, in a browser on another machine.
//! `console/tests/setups` has the checks.

use std::path::Path;
use std::time::Duration;

use e2e::machine::{Machine, command_on};
use e2e::{Operator, Program, Setup, etcdctl};

use super::{make_leader, start};

/// Maximum time for one run of the browser.
const TIMEOUT: Duration = Duration::from_secs(240);

#[test]
fn every_view_works_with_and_without_a_stopped_member() {
    Setup::tutorial(|| {
        let mut site = start("tutorial-console", Program::Ours);
        make_leader(&mut site, 0);
        site.ok("v2 set /app/colour blue");
        check_views(&site, "");

        site.cluster.member_mut(2).kill9();
        check_views(&site, "m2");
    });
}

/// `stopped` is the name of the member that is not running, or empty.
fn check_views(site: &Operator, stopped: &str) {
    let console = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../console");
    let playwright = console.join("node_modules/.bin/playwright");
    assert!(playwright.exists(), "run `npm ci` in {}", console.display());

    // Chromium aborts its requests whenever a network interface appears or disappears. Other tests
    // do that in the shared network, so the browser gets a machine of its own.
    let address = site.cluster.addresses().claim();
    let _machine = Machine::create(address);

    let mut command = command_on(Some(address), playwright);
    command.current_dir(console).args(["test", "--project=setups", "--output"]);
    command.arg(site.cluster.directory().join("playwright"));
    command.env("ETCH_MEMBER_URLS", site.cluster.endpoints().join(","));
    command.env("ETCH_STOPPED_MEMBER", stopped);
    // With these variables, the console's tests build no binaries.
    command.env("ETCH_ETCD_BIN", Program::Ours.path());
    command.env("ETCH_ETCDCTL_BIN", Program::OurEtcdctl.path());
    command.env("ETCH_ETCDUTL_BIN", Program::OurEtcdutl.path());

    let report = etcdctl::run(command, "", TIMEOUT).success();
    assert!(report.contains(" passed"), "{report}");
}
