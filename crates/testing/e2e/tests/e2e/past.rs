//! Authors of changes, the audit log, `revert`, the archive, and `top`.

mod archive;
mod audit;
mod authors;
mod chain;
#[cfg(feature = "real")]
mod clocks;
mod copies;
mod guide;
mod histories;
mod hung_uploads;
mod mock_s3;
mod restored;
mod revert;
#[cfg(feature = "real")]
mod seaweedfs;
mod stores;
mod top;
mod total_loss;
