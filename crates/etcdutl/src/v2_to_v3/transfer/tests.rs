//! Transfers keys into a map in memory, which checks the comparisons of transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::super::plan::{Node, Rules};
use super::*;

#[derive(Default)]
struct Store {
    keys: BTreeMap<Bytes, Present>,
    leases: BTreeSet<i64>,
    revision: i64,
    /// A key and value that another client writes just before the next transaction.
    intruder: Option<(&'static str, &'static str)>,
    largest_batch: usize,
    /// Whether all leases expire after each transaction.
    is_slow: bool,
}

#[derive(Default)]
struct Fake(Mutex<Store>);

impl Store {
    fn put(&mut self, key: Bytes, value: Bytes, lease: i64) {
        self.revision += 1;
        self.keys.insert(key, Present { value, lease, mod_revision: self.revision });
    }
}

impl Target for Fake {
    async fn is_auth_on(&self) -> Result<bool, TargetError> {
        Ok(false)
    }

    async fn look(&self, keys: &[Bytes]) -> Result<Vec<Option<Present>>, TargetError> {
        let store = self.0.lock().unwrap();
        Ok(keys.iter().map(|key| store.keys.get(key).cloned()).collect())
    }

    async fn grant(&self, lease: i64, ttl_seconds: i64) -> Result<(), TargetError> {
        assert!(ttl_seconds > 0);
        self.0.lock().unwrap().leases.insert(lease);
        Ok(())
    }

    async fn commit(&self, request: TxnRequest) -> Result<bool, TargetError> {
        let mut store = self.0.lock().unwrap();
        if let Some((key, value)) = store.intruder.take() {
            store.put(key.into(), value.into(), 0);
        }
        let holds = request.compare.iter().all(|compare| {
            let found = store.keys.get(&compare.key).map_or(0, |present| present.mod_revision);
            compare.target_union == Some(TargetUnion::ModRevision(found))
        });
        if holds {
            store.largest_batch = store.largest_batch.max(request.success.len());
            let leases = request.success.iter().filter_map(|op| match &op.request {
                Some(request_op::Request::RequestPut(put)) => Some(put.lease),
                _ => None,
            });
            if leases.into_iter().any(|lease| lease != 0 && !store.leases.contains(&lease)) {
                return Err(TargetError::new("requested lease not found"));
            }
            for op in request.success {
                let Some(request_op::Request::RequestPut(put)) = op.request else { panic!() };
                store.put(put.key, put.value, put.lease);
            }
            if store.is_slow {
                store.leases.clear();
            }
        }
        Ok(holds)
    }
}

fn plan(files: &[(&str, &str)]) -> Plan {
    let nodes: Vec<Node> = files
        .iter()
        .map(|(path, value)| Node {
            path: (*path).to_owned(),
            value: Some((*value).to_owned()),
            expiration: path.contains("ttl").then_some(9_000_000_000),
        })
        .collect();
    Plan::new(&nodes, &Rules::default(), 0)
}

fn run(fake: &Fake, plan: &Plan, overwrite: bool) -> Result<(usize, Outcome), TransferError> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let survey = survey(fake, plan).await?;
        let outcome = write(fake, plan, &survey, overwrite, || 0, &mut |_| {}).await?;
        Ok((survey.unchanged, outcome))
    })
}

fn value(fake: &Fake, key: &str) -> Bytes {
    fake.0.lock().unwrap().keys[key.as_bytes()].value.clone()
}

#[test]
fn repeating_a_transfer_writes_nothing() {
    let fake = Fake::default();
    let plan = plan(&[("/a", "1"), ("/b", "2"), ("/ttl", "3")]);
    let first = run(&fake, &plan, false).unwrap();
    assert_eq!(first, (0, Outcome { written: 3, leases: 1, transactions: 1 }));
    assert_eq!(run(&fake, &plan, false).unwrap(), (3, Outcome::default()));
}

#[test]
fn conflicting_values_are_overwritten_only_on_request() {
    let fake = Fake::default();
    run(&fake, &plan(&[("/a", "old")]), false).unwrap();
    let plan = plan(&[("/a", "new"), ("/b", "2")]);
    let refused = run(&fake, &plan, false).unwrap_err();
    assert!(matches!(&refused, TransferError::Different { count: 1, named } if named == "/a"));
    assert_eq!(fake.0.lock().unwrap().keys.len(), 1);
    assert_eq!(run(&fake, &plan, true).unwrap().1.written, 2);
    assert_eq!(value(&fake, "/a"), "new");
}

#[test]
fn a_key_written_during_the_transfer_is_overwritten_only_on_request() {
    let plan = plan(&[("/a", "1"), ("/b", "2")]);
    for (written, overwrite) in [("2", false), ("other", false), ("other", true)] {
        let fake = Fake::default();
        fake.0.lock().unwrap().intruder = Some(("/b", written));
        let outcome = run(&fake, &plan, overwrite);
        match (written, overwrite) {
            ("2", _) => assert_eq!(outcome.unwrap().1.written, 1),
            (_, true) => assert_eq!(outcome.unwrap().1.written, 2),
            (_, false) => {
                assert!(matches!(outcome, Err(TransferError::Different { count: 1, .. })));
                assert_eq!(value(&fake, "/b"), "other");
            }
        }
    }
}

#[test]
fn a_lease_that_expires_midway_does_not_fail_the_transfer() {
    let names: Vec<String> = (0..300).map(|number| format!("/ttl{number:03}")).collect();
    let files: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "v")).collect();
    let fake = Fake::default();
    fake.0.lock().unwrap().is_slow = true;
    let (_, outcome) = run(&fake, &plan(&files), false).unwrap();
    assert_eq!(outcome, Outcome { written: 300, leases: 1, transactions: 3 });
}

#[test]
fn transactions_are_split_by_operation_count_and_size() {
    let names: Vec<String> = (0..300).map(|number| format!("/k{number:03}")).collect();
    let small: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "v")).collect();
    let fake = Fake::default();
    assert_eq!(run(&fake, &plan(&small), false).unwrap().1.transactions, 3);
    assert_eq!(fake.0.lock().unwrap().largest_batch, 128);
    let value = "v".repeat(BATCH_BYTES_MAX * 3 / 10);
    let large: Vec<(&str, &str)> = small[..7].iter().map(|(key, _)| (*key, &*value)).collect();
    assert_eq!(run(&Fake::default(), &plan(&large), false).unwrap().1.transactions, 3);
}
