//! The method `Samples`, and the samples of the last hour.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use proto::etch as pb;

use crate::call::Call;
use crate::dispatch::Api;
use crate::error::Result;

/// Time between two calls of [`Api::record`].
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// One hour of samples. Beyond that, the oldest is dropped.
const SAMPLES_MAX: usize = 1800;

/// Samples in the order of their times.
#[derive(Debug, Default)]
pub(super) struct Samples(Mutex<VecDeque<pb::Sample>>);

impl Samples {
    fn push(&self, sample: pb::Sample) {
        let mut samples = self.0.lock();

        // After the clock was set back, the newest samples seem to be from the future. They are
        // dropped, so that the samples stay in order.
        while samples.back().is_some_and(|last| last.time_ms >= sample.time_ms) {
            samples.pop_back();
        }

        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    fn after(&self, time_ms: i64) -> Vec<pb::Sample> {
        let samples = self.0.lock();

        // A client whose last sample is from the future gets all samples again.
        let is_future = samples.back().is_some_and(|last| last.time_ms < time_ms);
        let first =
            if is_future { 0 } else { samples.partition_point(|sample| sample.time_ms <= time_ms) };
        samples.range(first..).copied().collect()
    }
}

impl Api {
    /// Keeps a sample of this member's load for an hour.
    pub fn record(&self, sample: pb::Sample) {
        self.browsing.samples.push(sample);
        self.handle.measure_syncs();
    }
}

pub(crate) async fn samples(
    call: &mut Call,
    request: pb::SamplesRequest,
) -> Result<pb::SamplesResponse> {
    Ok(pb::SamplesResponse { samples: call.api.browsing.samples.after(request.after_ms) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_bounded_and_stay_in_order_when_the_clock_goes_back() {
        let samples = Samples::default();
        let push = |time_ms| samples.push(pb::Sample { time_ms, ..pb::Sample::default() });
        let after =
            |time_ms| samples.after(time_ms).iter().map(|it| it.time_ms).collect::<Vec<_>>();
        (1..=2000).for_each(push);
        assert_eq!(after(0), Vec::from_iter(201..=2000));
        assert_eq!((after(1998), after(2000)), (vec![1999, 2000], vec![]));
        push(202);
        assert_eq!(after(2000), [201, 202]);
    }
}
