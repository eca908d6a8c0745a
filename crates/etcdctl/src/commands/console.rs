//! `console`: serves the web console on loopback.
//!
//! Source:     docs/guides/console-access.md.

use std::net::Ipv4Addr;

use cli::{Call, Command, Flag, Kind, Stop, note, print};
use config::console::{COLORS, Label};
use etch_client::User;
use localconsole::{Console, Options};
use tokio::net::TcpListener;

use super::doctor::{Depth, examine};
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session};

const FLAGS: &[Flag] = &[
    Flag::number(&["port"], "port on 127.0.0.1; 0 means any free port"),
    Flag::new(&["read-only"], Kind::Switch, "reject all changes"),
    Flag::new(&["name"], Kind::Text, "cluster name that the page shows"),
    Flag::new(&["color"], Kind::Choice(COLORS), "color of the page's header").or("none"),
];

pub(crate) const COMMAND: Command =
    Command::new("console", "", "serve the web console on this machine", FLAGS, run)
        .with_full_name()
        .with_details(
            "Prints a URL with a random token, and runs until Ctrl-C. The page acts with this command's endpoints,\n\
             certificates and user. It also works with Go's etcd 3.4 to 3.7.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    let invalid = |text: String| Stop::error(BAD_ARGUMENTS, text);
    if !call.arguments.is_empty() {
        return Err(invalid("console takes no arguments; name members with --endpoints".into()));
    }
    let flags = &call.flags;
    let port = flags.number("port");
    let port = u16::try_from(port)
        .map_err(|_| invalid(format!("invalid --port {port}: expected 0 to 65535")))?;
    let label =
        Label::parse("--", &flags.string("name"), &flags.string("color")).map_err(invalid)?;
    session::run(call, async |session: Session| {
        let cannot_listen = |error| {
            Stop::error(FAILED, format!("listen on 127.0.0.1:{port}: {error}"))
                .with_hint("choose another --port, or omit it")
        };
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot_listen)?;
        let address = listener.local_addr().map_err(cannot_listen)?;
        let options = Options {
            is_read_only: flags.is("read-only"),
            label,
            user: session.user_name().unwrap_or_default(),
            flags: connection_flags(&session),
            examine: |client| Box::pin(async move { examine(&client, Depth::Passive).await }),
        };
        let console = Console::connect(session.client, options).await.map_err(session::failed)?;
        let mut signals = session::interrupted()?;
        print(&format!("http://{address}{}\n", console.path()))?;
        note("Open this URL in a browser. Keep it secret: it grants your access. Ctrl-C stops.");
        tokio::select! {
            () = console.serve(listener) => {}
            _ = signals.wait() => {}
        }
        Ok(())
    })
}

/// Returns the flags with which another command reaches the same cluster, without any secret.
fn connection_flags(session: &Session) -> Vec<String> {
    let globals = &session.call.globals;
    let mut flags = vec![format!("--endpoints={}", session.client.endpoints().join(","))];
    for name in ["cacert", "cert", "key"] {
        let path = globals.text(name).and_then(|path| std::path::absolute(path).ok());
        flags.extend(path.map(|path| format!("--{name}={}", path.display())));
    }
    for name in ["insecure-transport", "insecure-skip-tls-verify"] {
        flags.extend(globals.is_given(name).then(|| format!("--{name}={}", globals.is(name))));
    }
    if let Some(User::Password { name, .. }) = session.client.user() {
        flags.push(format!("--user={name}"));
    }
    flags
}
