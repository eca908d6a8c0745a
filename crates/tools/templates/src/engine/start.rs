//! Sets up a run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cli::{Stop, io_text};
use etch_client::Config;
use tokio::sync::{Notify, mpsc};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

use super::{Engine, INBOX_MAX, Message};
use crate::catalog::Catalog;
use crate::grace::Grace;
use crate::log::Log;
use crate::schedule::{Rules, Schedule};
use crate::settings::{Mode, Settings};
use crate::span::Routes;
use crate::store::Store;
use crate::watches::Watches;

/// Number of concurrent jobs in watch mode. In other modes, jobs run in name order, as in confd,
/// because a check may depend on an earlier file.
const WATCH_WIDTH: usize = 16;
/// Interval between scans of resources and templates. It grows with each resource, so that CPU use
/// stays constant.
const SCAN_INTERVAL: Duration = Duration::from_millis(500);
const SCAN_INTERVAL_EACH: Duration = Duration::from_millis(4);

/// Renders the files of `settings`: once, or until a signal comes or the child ends. `config` has
/// the defaults for the connection, which `settings` may override.
///
/// `password` supplies new passwords for the user in `config`.
///
/// # Errors
/// With exit code 1 if the run cannot begin, if a single run has not written and reloaded every
/// file, or after a fatal error of a template. If the child of `-exec` fails, with its exit code.
pub async fn run(
    settings: Settings,
    mut config: Config,
    password: Option<etch_client::PasswordSource>,
) -> Result<(), Stop> {
    let (settings, (sender, mut inbox)) = (Arc::new(settings), mpsc::channel(INBOX_MAX));
    let log = &settings.log;
    if let Some(confdir) =
        settings.confdir.as_ref().filter(|it| settings.resources.is_empty() && !it.exists())
    {
        let (confdir, remedy) =
            (confdir.display(), "name one with -confdir, or a template with -template");
        return Err(log.fatal(format!(
            "Cannot load template resources: confdir '{confdir}' does not exist; {remedy}"
        )));
    }
    log.info(format_args!("Backend set to {}", settings.backend.name()));
    log.info(format_args!("Starting {}", settings.caller.program()));
    let user = config.user.clone();
    settings.connect(&mut config).await.map_err(|error| log.fatal(error))?;
    // The settings may name another user, to whom the password does not belong.
    let password = password.filter(|_| config.user == user);
    log.info(format_args!("Backend source(s) set to {}", config.endpoints.join(", ")));
    let limit = Some(settings.request_timeout).filter(|it| !it.is_zero());
    let store = Store::new(config, password, settings.backend, limit, log);
    let store = Arc::new(store.map_err(|error| log.fatal(error))?);
    let caught = settings.signals.catch(settings.exec.is_some(), &sender);
    caught.map_err(|error| log.fatal(format!("Cannot wait for signals: {}", io_text(&error))))?;

    let mut catalog = Catalog::new(Arc::clone(&settings));
    catalog.scan().map_err(|error| log.fatal(error))?;
    if catalog.count() == 0 {
        log.warning("Found no templates");
    }
    let mut engine = Engine::new(Arc::clone(&settings), store, sender.clone());
    engine.adopt(catalog.listing());
    if settings.mode != Mode::Once {
        if engine.has_failed && settings.is_error_fatal && settings.confdir.is_none() {
            return Err(Stop::silent(1));
        }
        tokio::spawn(scan(catalog, Arc::clone(&engine.scan_now), sender.clone(), log.clone()));
    }
    if let Mode::Every(interval) = settings.mode {
        tokio::spawn(tick(interval, sender));
    }
    let end = engine.work(&mut inbox).await.break_value().unwrap_or(Ok(()));
    engine.end(&mut inbox, end).await
}

impl Engine {
    fn new(settings: Arc<Settings>, store: Arc<Store>, inbox: mpsc::Sender<Message>) -> Self {
        let has_grace = settings.mode != Mode::Once && !settings.outage_grace.is_zero();
        let grace = has_grace.then(|| Grace::start(&store, settings.outage_grace));
        let is_watching = settings.mode == Mode::Watch;
        let watches = is_watching.then(|| {
            Watches::new(Arc::clone(&store), grace.clone(), inbox.clone(), settings.log.clone())
        });
        let schedule = Schedule::new(Rules {
            is_once: settings.mode == Mode::Once,
            width: if is_watching { WATCH_WIDTH } else { 1 },
            has_child: settings.exec.is_some(),
        });
        Self {
            settings,
            grace,
            store,
            began: Instant::now(),
            inbox,
            schedule,
            files: BTreeMap::new(),
            tasks: JoinSet::new(),
            watches,
            routes: Routes::default(),
            are_routes_stale: false,
            scan_now: Arc::default(),
            problems: BTreeSet::new(),
            outage: None,
            has_failed: false,
            child: None,
        }
    }
}

/// Reports each change of the resources and templates.
async fn scan(mut catalog: Catalog, now: Arc<Notify>, inbox: mpsc::Sender<Message>, log: Log) {
    let mut last_error = None;
    loop {
        let count = u32::try_from(catalog.count()).unwrap_or(u32::MAX);
        let _ = timeout(SCAN_INTERVAL + SCAN_INTERVAL_EACH * count, now.notified()).await;
        let scanned = spawn_blocking(move || {
            let listing = catalog.scan().map(|has_changed| has_changed.then(|| catalog.listing()));
            (catalog, listing)
        });
        let Ok((returned, listing)) = scanned.await else { return };
        catalog = returned;
        let error = listing.as_ref().err().cloned();
        error.iter().filter(|_| error != last_error).for_each(|error| log.error(error));
        last_error = error;
        if let Ok(Some(listing)) = listing {
            let _ = inbox.send(Message::Scanned(listing)).await;
        }
    }
}

async fn tick(interval: Duration, inbox: mpsc::Sender<Message>) {
    loop {
        sleep(interval).await;
        let _ = inbox.send(Message::Tick).await;
    }
}
