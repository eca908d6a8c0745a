//! Reads the bodies of requests, within limits on size and time.

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;

use crate::limits;

/// Why a body was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyError {
    TooLarge,
    /// The connection broke, or no data arrived in time.
    Broken,
}

/// Reads a whole body. Memory is allocated only for bytes that have arrived.
pub(crate) async fn read_body(mut body: Incoming, limit: usize) -> Result<Bytes, BodyError> {
    let read = async {
        let mut read = Vec::new();
        while let Some(data) = next_data(&mut body).await? {
            if read.len() + data.len() > limit {
                return Err(BodyError::TooLarge);
            }
            read.extend_from_slice(&data);
        }
        Ok(Bytes::from(read))
    };

    let timeout = limits::REQUEST_READ_TIMEOUT;
    tokio::time::timeout(timeout, read).await.unwrap_or(Err(BodyError::Broken))
}

/// Returns the next chunk of a body; `None` at its regular end.
pub(crate) async fn next_data(body: &mut Incoming) -> Result<Option<Bytes>, BodyError> {
    loop {
        let frame = tokio::time::timeout(limits::IO_TIMEOUT, body.frame()).await;
        match frame.map_err(|_elapsed| BodyError::Broken)? {
            None => return Ok(None),
            Some(Err(_broken)) => return Err(BodyError::Broken),
            Some(Ok(frame)) => {
                // A frame without data holds trailers, which are ignored.
                if let Ok(data) = frame.into_data() {
                    return Ok(Some(data));
                }
            }
        }
    }
}
