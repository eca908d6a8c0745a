//! Chooses one of a peer's URLs: the same one until it fails.

use parking_lot::Mutex;

use crate::dial::PeerUrl;
use crate::limits;

#[derive(Debug)]
pub(crate) struct UrlPicker {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The peer's current URLs, followed by its former URLs.
    urls: Vec<PeerUrl>,
    /// Number of current URLs.
    current_count: usize,
    /// The position in `urls` of the URL in use.
    picked: usize,
}

/// Returns the valid URLs in order, at most [`limits::PEER_URLS_MAX`].
pub(crate) fn parse_urls<S: AsRef<str>>(texts: impl IntoIterator<Item = S>) -> Vec<PeerUrl> {
    texts
        .into_iter()
        .filter_map(|text| PeerUrl::parse(text.as_ref()))
        .take(limits::PEER_URLS_MAX)
        .collect()
}

impl UrlPicker {
    pub(crate) fn new(urls: Vec<PeerUrl>) -> Self {
        Self { state: Mutex::new(State { current_count: urls.len(), urls, picked: 0 }) }
    }

    pub(crate) fn pick(&self) -> Option<PeerUrl> {
        let state = self.state.lock();
        state.urls.get(state.picked).cloned()
    }

    /// Switches to the next URL, unless another task has already done so.
    pub(crate) fn unreachable(&self, url: &PeerUrl) {
        let mut state = self.state.lock();
        if state.urls.get(state.picked) == Some(url) {
            state.picked = (state.picked + 1) % state.urls.len();
        }
    }

    /// Sets new URLs for the peer. Its former URLs are tried after the new ones, because new URLs
    /// are announced before the member is restarted with them.
    pub(crate) fn update(&self, mut urls: Vec<PeerUrl>) {
        let mut state = self.state.lock();
        if urls == state.urls[..state.current_count] {
            return;
        }

        let current_count = urls.len();
        if current_count > 0 {
            // The URLs from before earlier changes are kept too, because the URLs may change
            // several times before the member is restarted.
            let former = state.urls.iter().filter(|url| !urls.contains(url)).cloned();
            let former: Vec<PeerUrl> = former.take(limits::PEER_URLS_MAX).collect();
            urls.extend(former);
        }
        *state = State { urls, current_count, picked: 0 };
    }

    /// Records that the peer was reached at `url`. If that is one of the current URLs, the former
    /// URLs are no longer needed.
    pub(crate) fn reached(&self, url: &PeerUrl) {
        let mut state = self.state.lock();
        let current_count = state.current_count;
        let (current, former) = state.urls.split_at(current_count);
        if current.contains(url) && !former.is_empty() {
            state.urls.truncate(current_count);
            // Another task may have moved on to a former URL meanwhile.
            state.picked %= current_count;
        }
    }

    /// Returns the former URLs of the peer, which it may still use.
    pub(crate) fn former(&self) -> Vec<PeerUrl> {
        let state = self.state.lock();
        state.urls[state.current_count..].to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_url_advances_the_picker_once_even_if_reported_twice() {
        let picker = UrlPicker::new(parse_urls(["http://a:1", "nonsense", "http://b:1"]));
        let first = picker.pick().unwrap();
        picker.unreachable(&first);
        picker.unreachable(&first);
        let second = picker.pick().unwrap();
        assert_eq!(second.address(), "b:1");
        picker.unreachable(&second);
        assert_eq!(picker.pick(), Some(first));
        picker.update(parse_urls(["http://c:1", "http://b:1"]));
        assert_eq!(picker.former(), parse_urls(["http://a:1"]));
        for address in ["c:1", "b:1", "a:1", "c:1"] {
            let url = picker.pick().unwrap();
            assert_eq!(url.address(), address);
            picker.unreachable(&url);
        }
        picker.update(parse_urls(["http://c:1", "http://b:1"]));
        picker.reached(&parse_urls(["http://a:1"])[0]);
        assert_eq!(picker.former().len(), 1);
        picker.reached(&parse_urls(["http://b:1"])[0]);
        assert_eq!(picker.former(), []);
        picker.update(Vec::new());
        assert_eq!(picker.pick(), None);
    }

    #[test]
    fn former_peer_urls_are_remembered_across_two_updates() {
        let picker = UrlPicker::new(parse_urls(["http://a:1"]));
        picker.update(parse_urls(["http://b:1"]));
        picker.update(parse_urls(["http://c:1"]));
        assert_eq!(picker.former(), parse_urls(["http://b:1", "http://a:1"]));
    }
}
