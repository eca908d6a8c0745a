//! Tests of the order of a stream's responses.

use lease::Renewal::{NotFound, Renewed, Undecided};
use lease::RenewalQueue;
use types::Revision;

use crate::deadlines::id;

#[test]
fn an_undecided_renewal_holds_back_later_responses_for_a_second() {
    let mut queue = RenewalQueue::default();
    (1..=4).for_each(|lease| queue.push(0, id(lease)));
    queue.record(&[Renewed(5), Undecided, NotFound], Revision(7));
    assert_eq!(queue.undecided(), [id(2), id(4)]);
    assert_eq!(queue.pop(0), Some((id(1), 5, Revision(7))));
    assert_eq!(queue.pop(999), None);
    assert_eq!(queue.pop(1_000), Some((id(3), 0, Revision(7))));
    assert_eq!((queue.pop(1_000), queue.backoff_ms(1_000)), (None, Some(50)));
    queue.record(&[NotFound, Renewed(6)], Revision(8));
    assert_eq!(queue.pop(1_000), Some((id(2), 0, Revision(8))));
    assert_eq!(queue.pop(1_000), Some((id(4), 6, Revision(8))));
    assert_eq!((queue.pop(1_000), queue.backoff_ms(1_000)), (None, None));
}

#[test]
fn repeated_renewals_of_an_overdue_lease_share_one_queue_slot() {
    let mut queue = RenewalQueue::default();
    for number in 0..5_000 {
        queue.push(0, id(number % 600));
        queue.record(&[Undecided], Revision(7));
    }
    queue.record(&[NotFound; 1_024], Revision(7));
    assert_eq!(std::iter::from_fn(|| queue.pop(0)).count(), 5_000);
}
