//! A mock server for the few S3 requests that the archive sends, with failures on demand.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use e2e::Addresses;
use parking_lot::{Mutex, MutexGuard};

const PAGE_NAMES: usize = 1_000;
const TIME: &str = "Thu, 24 Dec 2026 17:59:00 GMT";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Behaviour {
    /// Refuses some requests, and closes the connection after it has carried out some others.
    #[default]
    Flaky,
    Refusing,
    RefusingUntil(Instant),
    /// Takes this long to receive or send each part of a base, but never stalls.
    Slow(Duration),
    /// Responds to each request after this time.
    Distant(Duration),
    /// Reads requests, and answers none until its behaviour changes.
    Hanging,
}

/// How the server lists objects. Pages are short only in the directories of segments.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Listing {
    #[default]
    Usual,
    ShortPages,
    /// Short pages that do not say how to continue.
    WithoutToken,
    /// Short pages, whatever the token says.
    AlwaysFirstPage,
    WithoutDelimiter,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) behaviour: Behaviour,
    /// By their names in the bucket `backups`.
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// The connections whose requests are left unanswered.
    pub(super) hanging: Vec<TcpStream>,
    /// Writes are rejected with this message, unless their headers contain this text.
    pub(super) required: Option<(&'static str, &'static str)>,
    /// Likewise if their headers do contain this text.
    pub(super) forbidden: Option<(&'static str, &'static str)>,
    /// The next upload of a segment is left unanswered.
    pub(super) hangs_once: bool,
    /// The next listing gets only its headers.
    pub(super) stalls_listing: bool,
    /// The number of uploads of parts that have begun.
    pub(super) parts_begun: u64,
    pub(super) listing: Listing,
    /// Requests whose first line contains this text get a web page with status 200.
    pub(super) page_for: Option<&'static str>,
    pub(super) pages_sent: u64,
    requests: u64,
}

pub(super) struct MockS3 {
    state: Arc<Mutex<State>>,
    pub(super) url: String,
    _addresses: Addresses,
}

impl MockS3 {
    pub(super) fn start() -> Self {
        let (addresses, state) = (Addresses::new(), Arc::<Mutex<State>>::default());
        let listener = TcpListener::bind((addresses.claim(), 0)).expect("bind");
        let (url, shared) =
            (format!("http://{}", listener.local_addr().expect("an address")), Arc::clone(&state));
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let (state, mut stream) = (Arc::clone(&shared), BufReader::new(stream));
                std::thread::spawn(move || while serve(&mut stream, &state).is_some() {});
            }
        });
        Self { state, url, _addresses: addresses }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Serves one request. Returns `None` to end the connection.
fn serve(stream: &mut BufReader<TcpStream>, state: &Mutex<State>) -> Option<()> {
    let head: Vec<String> =
        stream.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let [method, target, _] = head.first()?.split(' ').collect::<Vec<_>>().try_into().ok()?;
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    let behaviour = state.lock().behaviour;
    state.lock().parts_begun += u64::from(method == "PUT" && target.contains("/part-"));
    // The length of the pieces in which a body moves, and the time that each takes.
    let pace = |length: usize| match behaviour {
        Behaviour::Slow(time) if target.contains("/part-") && length > 1_000 => {
            (length / 100, time / 100)
        }
        _ => (usize::MAX, Duration::ZERO),
    };
    let (piece, delay) = pace(body.len());
    body.chunks_mut(piece)
        .inspect(|_| e2e::simulate_latency(delay))
        .try_for_each(|it| stream.read_exact(it))
        .ok()?;
    if let Behaviour::Distant(latency) = behaviour {
        e2e::simulate_latency(latency);
    }
    let is_flaky = behaviour == Behaviour::Flaky;
    let mut state = state.lock();
    state.requests += 1;
    let name = target.strip_prefix("/backups/").unwrap_or_default();
    let lacking = state.required.filter(|(_, text)| !head.concat().contains(text));
    let lacking = lacking.or(state.forbidden.filter(|(_, text)| head.concat().contains(text)));
    let hangs =
        method == "PUT" && name.contains("/entries/") && std::mem::take(&mut state.hangs_once);
    let (status, body) = match (state.behaviour, method) {
        (behaviour, _) if hangs || behaviour == Behaviour::Hanging => {
            return stream.get_ref().try_clone().map(|it| state.hanging.push(it)).ok().and(None);
        }
        (Behaviour::Refusing, _) => (503, Vec::new()),
        (Behaviour::Flaky, _) if state.requests.is_multiple_of(31) => (503, Vec::new()),
        (Behaviour::RefusingUntil(end), _) if Instant::now() < end => (503, Vec::new()),
        _ if state.page_for.is_some_and(|text| head[0].contains(text)) => {
            state.pages_sent += 1;
            (200, "<html><body>Back soon</body></html>".into())
        }
        (_, "PUT") if lacking.is_some() => (400, lacking?.0.into()),
        (_, "GET") if target.contains("list-type=2") => (200, list(&state, target).into()),
        (_, "GET") => {
            state.objects.get(name).map_or((404, Vec::new()), |object| (200, object.clone()))
        }
        (_, "PUT") => {
            state.objects.insert(name.to_owned(), body);
            (200, Vec::new())
        }
        _ => (200, state.objects.remove(name).map(|_| Vec::new()).unwrap_or_default()),
    };
    let is_lost = is_flaky && state.requests.is_multiple_of(if method == "PUT" { 3 } else { 47 });
    let stalls = target.contains("list-type=2") && std::mem::take(&mut state.stalls_listing);
    drop(state);
    let head = format!(
        "HTTP/1.1 {status} -\r\ncontent-length: {}\r\netag: \"1\"\r\nlast-modified: {TIME}\r\n\r\n",
        body.len()
    );
    if stalls {
        return stream.get_mut().write_all(head.as_bytes()).ok();
    }
    let response = (!is_lost).then(|| [head.as_bytes(), &body].concat())?;
    let (piece, delay) = pace(response.len());
    response
        .chunks(piece)
        .inspect(|_| e2e::simulate_latency(delay))
        .try_for_each(|it| stream.get_mut().write_all(it))
        .ok()
}

fn list(State { objects, listing, .. }: &State, target: &str) -> String {
    let parameter = |name| {
        target
            .split(['?', '&'])
            .find_map(|it| it.strip_prefix(name))
            .unwrap_or_default()
            .replace("%2F", "/")
    };
    let (prefix, after) = (parameter("prefix="), parameter("continuation-token="));
    let after = if *listing == Listing::AlwaysFirstPage { String::new() } else { after };
    let is_short = *listing != Listing::Usual && prefix.contains("/entries/");
    let page_names = if is_short { 2 } else { PAGE_NAMES };
    let is_delimiter = |letter| letter == '/' && *listing != Listing::WithoutDelimiter;

    let below = objects
        .range(prefix.clone()..)
        .map_while(|(name, _)| name.strip_prefix(&prefix))
        .filter_map(|name| name.split_inclusive(is_delimiter).next());
    let mut names: Vec<&str> = below.filter(|name| **name > *after).collect();
    names.dedup();
    let element = |name: &&str| match name.ends_with('/') {
        true => format!("<CommonPrefixes><Prefix>{prefix}{name}</Prefix></CommonPrefixes>"),
        false => format!(
            "<Contents><Key>{prefix}{name}</Key><Size>0</Size><LastModified>2026-12-24T17:59:00Z</LastModified></Contents>"
        ),
    };
    let is_truncated = names.len() > page_names;
    let next = (is_truncated && *listing != Listing::WithoutToken).then(|| {
        format!("<NextContinuationToken>{}</NextContinuationToken>", names[page_names - 1])
    });
    format!(
        "<ListBucketResult><IsTruncated>{is_truncated}</IsTruncated>{}{}</ListBucketResult>",
        names.iter().take(page_names).map(element).collect::<String>(),
        next.unwrap_or_default()
    )
}
