//! The TCP proxy (`etcd gateway`): forwards each TCP connection to one member, without looking at
//! the bytes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::Flags;
use etch_client::SrvRecord;
use gonet::{Address, Dialer};
use parking_lot::{Mutex, MutexGuard};
use tokio::net::TcpStream;

use crate::relay::Relay;
use crate::{StartError, endpoints, listen};

/// Timeout for the lookup of a member's name, and for each of its addresses.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs the TCP proxy until SIGINT or SIGTERM. Calls `ready` when clients can connect.
///
/// # Errors
/// Fails if the settings cannot be used. Members that are down are not an error.
pub fn run(flags: &Flags, ready: fn()) -> Result<(), StartError> {
    listen::run(async {
        let listener = listen::bind(&flags.string("listen-addr")).await?;
        let found = endpoints::find(flags, "trusted-ca-file", &listener).await?;
        let targets = found.iter().map(Target::new).collect::<Result<Vec<_>, _>>()?;
        let endpoints: Vec<_> = targets.iter().map(|it| it.address.to_string()).collect();
        let retry_delay = flags.time("retry-delay").unwrap_or_default();
        let relay = Relay::new().map_err(StartError::Process)?;
        let proxy = Arc::new(TcpProxy { targets: Mutex::new(targets), retry_delay, relay });
        let stop = listen::stop_signal()?;
        tokio::spawn(listen::accept(listener, move |client, _| Arc::clone(&proxy).serve(client)));
        tracing::info!(?endpoints, "ready to proxy client requests");
        ready();
        stop.await;
        Ok(())
    })
}

struct Target {
    address: Address,
    priority: u16,
    weight: i64,
    /// Smooth weighted round-robin: each turn adds the target's weight. The target with the most
    /// credit is chosen, and loses the sum of all weights.
    credit: i64,
    failed_at: Option<Instant>,
}

impl Target {
    fn new(record: &SrvRecord) -> Result<Self, StartError> {
        let address = Address::parse_authority(gourl::Url::split(&record.url).host).ok();
        let address = address.filter(|it| it.port != 0).ok_or_else(|| {
            let url = &record.url;
            StartError::Setting(format!("error parsing endpoint {url:?}: expected host:port"))
        })?;
        Ok(Self {
            address,
            priority: record.priority,
            weight: record.weight.max(1).into(),
            credit: 0,
            failed_at: None,
        })
    }
}

struct TcpProxy {
    targets: Mutex<Vec<Target>>,
    retry_delay: Duration,
    relay: Relay,
}

impl TcpProxy {
    async fn serve(self: Arc<Self>, client: TcpStream) {
        let mut tried = Vec::new();
        while let Some((place, address)) = self.choose(&tried) {
            tried.push(place);
            match (Dialer { timeout: Some(DIAL_TIMEOUT), local: None }).connect(&address).await {
                Ok(member) => {
                    if self.targets()[place].failed_at.take().is_some() {
                        tracing::info!(%address, "activated");
                    }
                    listen::tune(&member);
                    // Each side learns of a failure of the other when its connection closes.
                    let _ = self.relay.join(&client, &member).await;
                    return;
                }
                Err(error) => {
                    if self.targets()[place].failed_at.replace(Instant::now()).is_none() {
                        tracing::warn!(%address, %error, "deactivated endpoint");
                    }
                }
            }
        }
    }

    /// Chooses by priority, then by weight. Targets that failed recently are the last resort.
    fn choose(&self, tried: &[usize]) -> Option<(usize, Address)> {
        let now = Instant::now();
        let rank =
            |it: &Target| (it.failed_at.is_some_and(|at| now - at < self.retry_delay), it.priority);
        let mut targets = self.targets();
        let mut left: Vec<_> =
            targets.iter_mut().enumerate().filter(|(place, _)| !tried.contains(place)).collect();
        let best = left.iter().map(|(_, it)| rank(it)).min()?;
        left.retain(|(_, it)| rank(it) == best);
        let mut total = 0;
        for (_, target) in &mut left {
            target.credit += target.weight;
            total += target.weight;
        }
        let (place, chosen) = left.into_iter().min_by_key(|(_, it)| -it.credit)?;
        chosen.credit -= total;
        Some((place, chosen.address.clone()))
    }

    fn targets(&self) -> MutexGuard<'_, Vec<Target>> {
        self.targets.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_chosen_by_priority_then_weight_with_failed_ones_last() {
        let target = |(priority, weight)| {
            Target::new(&SrvRecord { url: "a:1".into(), priority, weight }).unwrap()
        };
        let targets = Mutex::new([(0, 3), (0, 1), (1, 9)].map(target).into());
        let proxy = TcpProxy { targets, retry_delay: Duration::MAX, relay: Relay::new().unwrap() };
        let choose = |tried: &[usize]| proxy.choose(tried).map(|(place, _)| place);
        assert_eq!([(); 4].map(|()| choose(&[]).unwrap()), [0, 0, 1, 0]);
        proxy.targets()[0].failed_at = Some(Instant::now());
        assert_eq!(
            [&[][..], &[1], &[1, 2], &[0, 1, 2]].map(choose),
            [Some(1), Some(2), Some(0), None]
        );
    }
}
