//! `template`: renders files from keys and keeps them up to date. A link named `confd` does the
//! same.
//!
//! Source:     discovery.md.

use std::ffi::OsString;

use cli::{Call, Command, Stop, print};
use etch_client::Config;
use etch_client::HttpProxy;
use templates::{Caller, Settings};

use crate::choose::Api;
use crate::shared::session::{self, BAD_ARGUMENTS};

pub(crate) const COMMAND: Command = Command::new(
    "template",
    "",
    "render files from keys and services, and keep them up to date",
    templates::FLAGS,
    run,
)
.with_go_flags()
.with_full_name()
.with_details(
    "Renders the resources in conf.d/ as confd does, or the templates of --template as \
     consul-template does:\n  \
     etcdctl template --confdir /etc/confd --watch\n  \
     etcdctl template --template 'web.tmpl:/etc/nginx/conf.d/web.conf:nginx -s reload'\n\
     Flags take one dash or two. Run through a link named confd, this binary replaces confd.",
);

fn run(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        let stop =
            Stop::error(BAD_ARGUMENTS, format!("template takes only flags, not {:?}", call.arg(0)));
        return Err(stop.with_hint(
            "write --template IN:OUT, and turn a boolean flag off as in --watch=false",
        ));
    }
    if call.flags.is("version") {
        return print(&super::version_text());
    }
    let mut settings = Settings::read(&call.flags, Caller::Etcdctl)?;
    if let Some(api) = Api::selected() {
        settings.select_api(api == Api::V2);
    }
    let mut call = session::with_environment(call)?;
    call.share("password");
    if ["endpoints", "discovery-srv"].iter().any(|name| call.globals.is_given(name)) {
        settings.ignore_nodes_of_file();
    }
    if call.globals.is_given("command-timeout") && !call.flags.is_given("backend-timeout") {
        settings.limit_requests(call.globals.time("command-timeout").unwrap_or_default());
    }
    session::note_flags(&call);
    crate::shared::runtime::run(async {
        templates::run(settings, session::config(&call).await?, session::password_source(&call))
            .await
    })
}

/// Runs a confd command line.
pub(crate) fn run_as_confd(args: &[OsString]) -> Result<(), Stop> {
    let (flags, caller) = templates::confd_flags(args)?;
    if flags.is("version") {
        return print(&format!("confd 0.16.0 (etch {})\n", config::version::ETCH));
    }
    let settings = Settings::read(&flags, caller)?;
    let mut config = Config::new(vec!["127.0.0.1:2379".to_owned()]);
    config.http_proxy = HttpProxy::from_environment();
    crate::shared::runtime::run(templates::run(settings, config, None))
}
