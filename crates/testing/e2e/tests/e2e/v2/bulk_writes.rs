//! Writes many keys quickly.

use std::net::SocketAddr;

use e2e::HttpConnection;

/// Writes all these numbers as fast as possible, over several connections.
pub(crate) fn write_many(
    server: SocketAddr,
    writes: std::ops::Range<u64>,
    target: impl Fn(u64) -> String + Sync,
) {
    const WRITERS: u64 = 32;
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            let (mine, target) = (writes.clone().filter(move |n| n % WRITERS == writer), &target);
            scope.spawn(move || {
                let mut connection = HttpConnection::open(server).expect("a connection");
                for number in mine {
                    let reply = connection
                        .request(format!("PUT /v2/keys/{}", target(number)))
                        .expect("a reply");
                    assert!(matches!(reply.status, 200 | 201), "{reply:?}");
                }
            });
        }
    });
}
