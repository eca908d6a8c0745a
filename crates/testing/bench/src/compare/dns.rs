//! Measures DNS answers: those of etch itself, and those of CoreDNS in front of each other server.

mod queries;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;

use self::queries::{Query, Resolver};
use super::child::Running;
use super::client::Client;
use super::cluster::{self, Cluster, Settings};
use super::pin::{self, Affinity};
use super::run::{Run, Samples, settle};
use crate::probe::Usage;
use crate::sample::Sample;

/// Number of instances of each service.
const INSTANCES: u16 = 3;
/// The TTL of the instances' leases, which nobody renews.
const LEASE_TTL: Duration = Duration::from_secs(7 * 86_400);
/// Number of services that are registered at a time.
const BATCH_SERVICES: usize = 50;
/// Maximum time until a put appears in answers, and until CoreDNS has started.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Delay before a query is asked again.
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// A server with registered services, and the DNS server that serves them.
struct Site {
    client: Client,
    resolver: Resolver,
    services: Vec<Service>,
    coredns: Option<Running>,
    cluster: Cluster,
}

struct Service {
    number: u16,
    addresses: Vec<Ipv4Addr>,
    leases: Vec<i64>,
}

pub(super) fn answers(run: &Run) -> Result<Samples> {
    measure(run, Site::answers)
}

pub(super) fn delay(run: &Run) -> Result<Samples> {
    measure(run, Site::delay)
}

fn measure(run: &Run, load: fn(&mut Site, &Run) -> Result<Sample>) -> Result<Samples> {
    let sites = (0..run.options.servers.len()).map(|server| Site::start(run, server));
    let mut sites = sites.collect::<Result<Vec<_>>>()?;
    settle();
    let core = Affinity::Core(run.cores.generator);
    Ok(run.rounds(|server| pin::on(core, || load(&mut sites[server], run))?))
}

impl Site {
    /// Registers the services, starts CoreDNS unless the server is ours, and waits for an answer.
    fn start(run: &Run, server: usize) -> Result<Self> {
        let cluster = run.start(server, &Settings { dns: server == 0, ..run.pinned() })?;
        let endpoint = cluster.endpoints().remove(0);
        let address = SocketAddr::new(cluster.addresses()[0].ip(), cluster::DNS_PORT);
        let client = run.runtime.block_on(async { Client::new(&endpoint) })?;
        let numbers: Vec<u16> = (0..run.options.services()).collect();
        let mut services = Vec::new();
        for batch in numbers.chunks(BATCH_SERVICES) {
            let registered = batch.iter().map(|number| Service::register(&client, *number));
            services.extend(run.runtime.block_on(try_join_all(registered))?);
        }
        let coredns = (server > 0).then(|| start_coredns(run, address, &endpoint)).transpose()?;
        let mut resolver = Resolver::new(address)?;
        let (began, query) = (Instant::now(), services[0].address_query());
        // Until CoreDNS listens, a query fails.
        while !resolver.confirms(&query).unwrap_or(false) {
            let log = coredns.as_ref().map(Running::tail).unwrap_or_default();
            ensure!(began.elapsed() < TIMEOUT, "{address} does not give the right answer{log}");
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(Self { client, resolver, services, coredns, cluster })
    }

    /// Asks for all services in turn, A and SRV, as fast as the server answers.
    fn answers(&mut self, run: &Run) -> Result<Sample> {
        let both = |service: &Service| [service.address_query(), service.srv_query()];
        let queries: Vec<Query> = self.services.iter().flat_map(both).collect();
        let warm_up = self.resolver.load(&queries, run.options.warm_up)?;
        let mut pids = self.cluster.pids();
        pids.extend(self.coredns.as_ref().map(Running::id));
        let usage = Usage::read(&pids)?;
        let outcome = self.resolver.load(&queries, run.options.window)?;
        let mut metrics = usage.until_now(outcome.answers.count())?;
        metrics.extend(outcome.answers.metrics());
        let (lost, wrong) = (warm_up.lost + outcome.lost, warm_up.wrong + outcome.wrong);
        let failed = lost + wrong;
        let note = (failed > 0).then(|| format!("{lost} queries were lost, {wrong} answers wrong"));
        Ok(Sample { metrics, failed, notes: Vec::from_iter(note) })
    }

    /// Moves each instance in turn to a new address, and queries until that address appears.
    fn delay(&mut self, run: &Run) -> Result<Sample> {
        let mut turn = 0;
        run.time(|| {
            turn = (turn + 1) % self.services.len();
            let service = &mut self.services[turn];
            let [first, second, third, fourth] = service.addresses[0].octets();
            service.addresses[0] = Ipv4Addr::new(first, second ^ 0x80, third, fourth);
            let (began, query) = (Instant::now(), service.address_query());
            run.runtime.block_on(service.put(&self.client, 0))?;
            while !self.resolver.confirms(&query)? {
                ensure!(began.elapsed() < TIMEOUT, "a put is in no answer after {TIMEOUT:?}");
                std::thread::sleep(POLL_INTERVAL);
            }
            Ok(())
        })
    }
}

fn start_coredns(run: &Run, address: SocketAddr, endpoint: &str) -> Result<Running> {
    let (host, port) = (address.ip(), address.port());
    let file = run.directory.join(format!("Corefile-{host}"));
    let plugins = format!("bind {host}\netcd {{\npath /skydns\nendpoint {endpoint}\n}}");
    std::fs::write(&file, format!("service.internal:{port} {{\n{plugins}\n}}\n"))?;
    let binary = run.options.coredns.as_ref().context("a baseline needs --coredns")?;
    let mut command = cluster::command(binary);
    command.arg("-conf").arg(&file);
    let log = run.directory.join(format!("coredns-{host}.log"));
    Running::start(run.server_affinity(), command, &log)
}

impl Service {
    /// Puts the instances, each with a lease of its own, as `etcdctl service` does.
    async fn register(client: &Client, number: u16) -> Result<Self> {
        let [high, low] = number.to_be_bytes();
        let mut service = Self { number, addresses: Vec::new(), leases: Vec::new() };
        for instance in 0..INSTANCES {
            service.addresses.push(Ipv4Addr::new(10, high, low, u8::try_from(instance + 1)?));
            service.leases.push(client.grant(LEASE_TTL).await?);
            service.put(client, instance).await?;
        }
        Ok(service)
    }

    async fn put(&self, client: &Client, instance: u16) -> Result<()> {
        let (at, port) = (usize::from(instance), port_of(instance));
        let key = format!("/skydns/internal/service/app-{}/node-{instance}-{port}", self.number);
        let record = format!(r#"{{"host":"{}","port":{port}}}"#, self.addresses[at]);
        Ok(client.put_with(key, record.into(), self.leases[at]).await?)
    }

    fn name(&self) -> String {
        format!("app-{}.service.internal", self.number)
    }

    fn address_query(&self) -> Query {
        Query::addresses(&self.name(), self.addresses.clone())
    }

    fn srv_query(&self) -> Query {
        let ports = (0..INSTANCES).map(port_of).collect();
        Query::service(&self.name(), self.addresses.clone(), ports)
    }
}

fn port_of(instance: u16) -> u16 {
    8080 + instance
}
