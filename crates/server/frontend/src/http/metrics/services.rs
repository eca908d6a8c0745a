//! The metrics of the services that `etcdctl service` has registered.

use api::InstanceCounts;
use registry::State;

use super::Families;

/// Maximum number of services with their own label. The rest are summed under the empty name.
const NAMED_MAX: usize = 1000;

/// Adds each service's instance counts, and whether the service is down. With `hides_names`, the
/// numbers of all services are added up and reported as one service whose `service` label is empty.
pub(super) fn add_services(families: &mut Families, counts: &InstanceCounts, hides_names: bool) {
    let mut unnamed = [0; State::ALL.len()];
    let mut unnamed_down = 0;

    for (position, (service, instances)) in counts.iter().enumerate() {
        let down = usize::from(instances[State::Passing as usize] == 0);
        if hides_names || position >= NAMED_MAX || service.is_empty() {
            for (sum, count) in unnamed.iter_mut().zip(instances) {
                *sum += count;
            }
            unnamed_down += down;
        } else {
            add_service(families, service, instances, down);
        }
    }

    add_service(families, "", &unnamed, unnamed_down);
}

/// `instances` has one count for each of [`State::ALL`].
fn add_service(families: &mut Families, service: &str, instances: &[usize], down: usize) {
    let help = "Services without a passing instance.";
    families.labelled_gauge("etcd_service_down", help, &[("service", service)], down as f64);

    for (state, count) in State::ALL.iter().zip(instances) {
        let name = "etcd_service_instances";
        let labels = [("service", service), ("state", state.name())];
        families.labelled_gauge(name, "Instances by state.", &labels, *count as f64);
    }
}
