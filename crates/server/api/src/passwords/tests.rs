use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::sync::OwnedSemaphorePermit;

use super::*;

/// Returns a stored hash with the lowest bcrypt cost, which is quick to verify.
fn stored() -> Option<String> {
    Some(bcrypt::hash("right", 4).unwrap())
}

fn client(last: u8) -> Option<IpAddr> {
    Some(Ipv4Addr::new(192, 0, 2, last).into())
}

#[tokio::test]
async fn password_hashes_use_gos_bcrypt_format_and_72_byte_limit() {
    let passwords = Passwords::default();
    let hash = passwords.hash(None, "right".to_owned()).await.unwrap();
    assert!(hash.starts_with("$2a$10$") && hash.len() == 60, "{hash}");
    let check = |password: &str| {
        passwords.check(None, "u", Some(hash.clone()), password.as_bytes().to_vec())
    };
    assert_eq!((check("right").await, check("wrong").await), (Ok(true), Ok(false)));
    // As in Go, bcrypt uses only the first 72 bytes of a password.
    let long = "x".repeat(72);
    let hash = passwords.hash(None, format!("{long}a")).await.unwrap();
    let check = passwords.check(None, "u", Some(hash), format!("{long}b").into_bytes());
    assert_eq!(check.await, Ok(true));
}

#[tokio::test]
async fn an_unknown_users_password_is_checked_against_a_dummy_hash() {
    // The dummy hash is valid and has the usual cost, so comparing a password with it does not fail
    // early.
    let dummy = Passwords::new(5).dummy_hash();
    assert!(matches!(bcrypt::verify("any", &dummy), Ok(false)));
    assert_eq!(dummy.parse::<bcrypt::HashParts>().unwrap().get_cost(), 5);
    let began = std::time::Instant::now();
    assert_eq!(Passwords::default().check(None, "u", None, b"any".to_vec()).await, Ok(false));
    assert!(began.elapsed() > Duration::from_millis(2), "nothing was hashed");
}

#[tokio::test]
async fn verified_credentials_are_cached_per_stored_hash() {
    let passwords = Passwords::default();
    let (old, new) = (stored(), Some(bcrypt::hash("new", 4).unwrap()));
    assert_eq!(passwords.check(None, "u", old.clone(), b"right".to_vec()).await, Ok(true));
    assert!(passwords.is_verified(&passwords.tag("u", old.as_deref().unwrap(), b"right")));
    assert_eq!(passwords.check(None, "u", new, b"right".to_vec()).await, Ok(false));
    assert_eq!(passwords.check(None, "u", old.clone(), b"wrong".to_vec()).await, Ok(false));
    assert!(!passwords.is_verified(&passwords.tag("u", old.as_deref().unwrap(), b"wrong")));
}

#[tokio::test]
async fn repeated_logins_skip_bcrypt_until_the_cache_entry_expires() {
    let (passwords, hash) = (Passwords::default(), stored());
    let login = || passwords.check(None, "u", hash.clone(), b"right".to_vec());
    assert_eq!(login().await, Ok(true));
    let _held = hold_processors(&passwords).await;
    for _ in 0..1000 {
        assert_eq!(login().now_or_never(), Some(Ok(true)));
    }
    tokio::time::pause();
    tokio::time::advance(REMEMBERED_FOR).await;
    assert_eq!(login().now_or_never(), None);
}

#[test]
fn a_full_credential_cache_evicts_unused_entries_first() {
    let mut verified = Verified::default();
    let tag = |number: usize| {
        let mut tag = Tag::default();
        tag[..8].copy_from_slice(&number.to_be_bytes());
        tag
    };
    for number in 0..2 * CREDENTIALS_REMEMBERED_MAX {
        verified.insert(tag(number), Instant::now());
        assert!(verified.contains(&tag(0)));
        assert!(verified.recent.len() + verified.older.len() <= CREDENTIALS_REMEMBERED_MAX);
    }
    assert!(!verified.contains(&tag(1)));
}

#[tokio::test]
async fn one_clients_login_flood_is_capped_and_does_not_starve_other_clients() {
    const TOO_MANY: usize = 10;
    let passwords = Arc::new(Passwords::default());
    let (finished, refused) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let hash = stored();
    // Hashing is blocked until all clients have sent their requests, so that the queue stays full.
    let held = hold_processors(&passwords).await;
    let mut flood = Vec::new();
    for attempt in 0..CREDENTIALS_WAITING_MAX + TOO_MANY {
        let (passwords, hash) = (Arc::clone(&passwords), hash.clone());
        let (finished, refused) = (Arc::clone(&finished), Arc::clone(&refused));
        flood.push(tokio::spawn(async move {
            let guess = attempt.to_string().into_bytes();
            let result = passwords.check(client(1), "u", hash, guess).await;
            let count = if result.is_ok() { finished } else { refused };
            count.fetch_add(1, Ordering::Relaxed);
            result
        }));
    }
    while refused.load(Ordering::Relaxed) < TOO_MANY {
        tokio::task::yield_now().await;
    }
    drop(held);
    let other = passwords.check(client(2), "u", hash, b"right".to_vec()).await;
    assert_eq!(other, Ok(true));
    let before = finished.load(Ordering::Relaxed);
    assert!(before < CREDENTIALS_WAITING_MAX / 2, "{before} were served before");
    for attempt in flood {
        assert!(matches!(attempt.await.unwrap(), Ok(false) | Err(Busy)));
    }
    assert_eq!(refused.load(Ordering::Relaxed), TOO_MANY);
    assert!(passwords.turns.enter(None, 1, || Semaphore::new(1)).is_some());
}

#[tokio::test]
async fn many_users_behind_one_address_log_in_at_once() {
    let (passwords, hash) = (Passwords::default(), stored());
    let names: Vec<String> = (0..200).map(|number| format!("user{number}")).collect();
    let login = |name| passwords.check(client(1), name, hash.clone(), b"right".to_vec());
    let held = hold_processors(&passwords).await;
    let mut logins = join_all(names.iter().map(String::as_str).map(login));
    // Without tokio's limit on the work of one poll, all logins get in line.
    assert!(tokio::task::unconstrained(&mut logins).now_or_never().is_none());
    drop(held);
    assert_eq!(logins.await.iter().filter(|result| **result == Ok(true)).count(), names.len());
}

/// Blocks all hashing until the returned permit is dropped.
async fn hold_processors(passwords: &Passwords) -> OwnedSemaphorePermit {
    let all = u32::try_from(passwords.processors.available_permits()).unwrap();
    Arc::clone(&passwords.processors).acquire_many_owned(all).await.unwrap()
}

#[test]
fn ipv6_client_addresses_are_grouped_by_their_64_bit_prefix() {
    let cases = [
        ("192.0.2.1", "192.0.2.1"),
        ("::ffff:192.0.2.1", "192.0.2.1"),
        ("2001:db8:1:2:3:4:5:6", "2001:db8:1:2::"),
    ];
    for (address, expected) in cases {
        assert_eq!(network(address.parse().unwrap()), expected.parse::<IpAddr>().unwrap());
    }
}
