//! Applies generated sources to generated stores beside another writer, and undoes them. The oracle
//! is the store's history: each revision that the other writer has not made is the command's.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};

use e2e::operator::hinted;
use e2e::transcripts::Output;
use e2e::v3::typed::{pair, revision, with_prefix};
use e2e::{Client, Operator};
use proto::etcdserverpb::{DeleteRangeRequest, RangeRequest};
use proto::mvccpb::KeyValue;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const ROUNDS: u64 = 15;
const NAMES: u8 = 24;
/// The other writer stops after this many requests beside one command.
const OTHER_WRITES_MAX: usize = 300;

type State = BTreeMap<Vec<u8>, KeyValue>;
/// The state of a key before and after a command's write.
type Writes = BTreeMap<Vec<u8>, [Option<KeyValue>; 2]>;

#[test]
fn apply_and_its_undo_change_only_what_they_should() {
    let mut site = Operator::start("settings-generated", 1, &[("max-txn-ops", "3")]);
    let client = site.cluster.connect(0);
    let lease = client.grant(600).unwrap();

    let mut successes = 0;
    for seed in 0..ROUNDS {
        let mut round = Round { seed, random: StdRng::seed_from_u64(seed), client: &client };
        round.fill_store(lease);
        successes += u64::from(round.check(&mut site));
    }
    assert!(successes >= ROUNDS / 4, "only {successes} rounds have tested a success");
}

struct Round<'a> {
    seed: u64,
    random: StdRng,
    client: &'a Client,
}

/// Every sixth name is not UTF-8.
fn key(number: u8) -> Vec<u8> {
    let suffix: &[u8] = if number.is_multiple_of(6) { b"\xff" } else { b"" };
    [format!("/app/k{number:02}").as_bytes(), suffix].concat()
}

fn value(stored: Option<&KeyValue>) -> Option<&[u8]> {
    stored.map(|stored| &stored.value[..])
}

impl Round<'_> {
    fn fill_store(&mut self, lease: i64) {
        let (key_start, range_end) = ("/".into(), "0".into());
        let all = DeleteRangeRequest { key: key_start, range_end, prev_kv: false };
        self.client.delete(&all).expect("delete");

        for number in 0..NAMES {
            if self.random.random_bool(0.6) {
                self.client.put(key(number), self.random.random_range(0..3).to_string());
            }
        }
        self.client.put("/app-old/k01", "0");
        self.client.put_with_lease("/app/lock", lease).expect("put");
        if self.random.random_bool(0.2) {
            self.client.put_with_lease("/app/k01", lease).expect("put");
        }
    }

    /// Returns a source, and its text.
    fn source(&mut self) -> (BTreeMap<Vec<u8>, Vec<u8>>, String) {
        let (mut source, mut text) = (BTreeMap::new(), String::new());
        for number in 0..NAMES {
            if self.random.random_bool(0.6) {
                let (key, value) = (key(number), self.random.random_range(0..3).to_string());
                writeln!(text, "'{}': {value}", key["/app/".len()..].escape_ascii())
                    .expect("write");
                source.insert(key, value.into_bytes());
            }
        }
        (source, text)
    }

    /// Returns whether `apply` has succeeded.
    fn check(&mut self, site: &mut Operator) -> bool {
        let (source, text) = self.source();
        std::fs::write(site.cluster.directory().join("home/app.yaml"), text).expect("write");
        let prunes = self.random.random_bool(0.7);
        let line = format!("etcdctl apply /app/ app.yaml --yes --allow-unrelated --prune={prunes}");

        let start = self.client.revision();
        let contention = [0.0, 0.0, 0.2][(self.seed % 3) as usize];
        let (applied, written) = self.run_beside_writer(site, &line, contention);
        let context = format!("seed {}: {applied}", self.seed);
        assert!([0, 75].contains(&applied.code), "{context}");

        for (key, [before, after]) in &written {
            assert!(
                key.starts_with(b"/app/") && before.iter().all(|it| it.lease == 0),
                "{context}"
            );
            assert_eq!(value(after.as_ref()), source.get(key).map(Vec::as_slice), "{context}");
            assert!(after.is_some() || prunes, "{context}");
        }

        let is_source = |state: State| {
            let is_allowed = |(key, stored): (&Vec<u8>, &KeyValue)| {
                source.contains_key(key)
                    || !key.starts_with(b"/app/")
                    || stored.lease != 0
                    || !prunes
            };
            source.iter().all(|(key, wanted)| value(state.get(key)) == Some(wanted))
                && state.iter().all(is_allowed)
        };
        let mut revisions = (start..=self.client.revision()).rev();
        assert!(applied.code != 0 || revisions.any(|it| is_source(self.state(it))), "{context}");

        assert_eq!(applied.stderr.contains("to undo"), !written.is_empty(), "{context}");
        if !written.is_empty() {
            self.check_undo(site, &hinted(&applied.stderr, "to undo"), &written);
        }
        applied.code == 0
    }

    fn check_undo(&mut self, site: &mut Operator, undo: &str, written: &Writes) {
        for _ in 0..self.random.random_range(0..6) {
            write_as_other(self.client, &mut self.random, 1.0);
        }

        let now = self.state(0);
        let untouched = written.iter().filter(|(key, [_, after])| now.get(*key) == after.as_ref());
        let expected: Vec<_> =
            untouched.map(|(key, [before, _])| (key, value(before.as_ref()))).collect();

        let line = format!("{undo} --yes --skip-changed");
        let (output, undone) = self.run_beside_writer(site, &line, 0.0);
        let found: Vec<_> =
            undone.iter().map(|(key, [_, after])| (key, value(after.as_ref()))).collect();
        assert_eq!((output.code, found), (0, expected), "seed {}: $ {line}\n{output}", self.seed);
    }

    /// Returns the output of a command, and what it wrote. `contention` is the share of the other
    /// writer's requests that are for keys under the prefix.
    fn run_beside_writer(
        &mut self,
        site: &mut Operator,
        line: &str,
        contention: f64,
    ) -> (Output, Writes) {
        let start = self.client.revision();
        let (client, mut random) =
            (site.cluster.connect(0), StdRng::seed_from_u64(self.random.random()));
        let is_running = &AtomicBool::new(true);

        let (output, theirs) = std::thread::scope(|scope| {
            let writer = scope.spawn(move || {
                let turns = (0..OTHER_WRITES_MAX).take_while(|_| is_running.load(Ordering::SeqCst));
                turns
                    .filter_map(|_| write_as_other(&client, &mut random, contention))
                    .collect::<BTreeSet<_>>()
            });
            let output = site.run(line);
            is_running.store(false, Ordering::SeqCst);
            (output, writer.join().expect("no panic"))
        });

        let mut writes = Writes::new();
        for revision in (start + 1..=self.client.revision()).filter(|it| !theirs.contains(it)) {
            let states = [self.state(revision - 1), self.state(revision)];
            for key in states.iter().flat_map(State::keys) {
                let [before, after] = states.each_ref().map(|state| state.get(key).cloned());
                if before != after {
                    writes.insert(key.clone(), [before, after]);
                }
            }
        }
        (output, writes)
    }

    fn state(&self, revision: i64) -> State {
        let found =
            self.client.range(&RangeRequest { revision, ..with_prefix("") }).expect("range");
        found.kvs.iter().map(pair).map(|pair| (pair.key.to_vec(), pair)).collect()
    }
}

/// Puts or deletes a key, and returns the revision if that has made one.
fn write_as_other(client: &Client, random: &mut StdRng, contention: f64) -> Option<i64> {
    if !random.random_bool(contention) {
        return Some(client.put("/elsewhere", "theirs"));
    }

    // Some of these names are in no source.
    let key = key(random.random_range(0..NAMES + 8));
    if random.random() {
        return Some(client.put(key, "theirs"));
    }
    let request = DeleteRangeRequest { key: key.into(), ..DeleteRangeRequest::default() };
    let response = client.delete(&request).expect("delete");
    (response.deleted > 0).then(|| revision(&response.header))
}
