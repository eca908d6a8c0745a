//! The metrics of limited prefixes.

use runtime::{PrefixUsage, key_text};

use super::{Families, as_f64};

pub(super) fn add_prefixes(families: &mut Families, all: &[PrefixUsage]) {
    for usage in all {
        let prefix = key_text(&usage.prefix);
        let labels = [("prefix", prefix.as_str())];

        for (name, help, value) in [
            ("etcd_prefix_limit_bytes", "Size limit of a prefix.", usage.limit.size.map(u64::from)),
            (
                "etcd_prefix_live_bytes",
                "Live data of a prefix that has a size limit.",
                usage.live_bytes,
            ),
            (
                "etcd_prefix_limit_bytes_per_second",
                "Rate limit of a prefix.",
                usage.limit.rate.map(u64::from),
            ),
            (
                "etcd_prefix_waiting_writes",
                "Writes that wait here for a prefix's rate.",
                Some(usage.waiting),
            ),
        ] {
            if let Some(value) = value {
                families.labelled_gauge(name, help, &labels, as_f64(value));
            }
        }

        let help = "Bytes written under a limited prefix, through all members.";
        families.counter(
            "etcd_prefix_written_bytes_total",
            help,
            &labels,
            as_f64(usage.written_bytes),
        );

        for (limit, count) in [("rate", usage.refused_for_rate), ("size", usage.refused_for_size)] {
            let help = "Writes that this member has refused because of a prefix's limit.";
            families.counter(
                "etcd_prefix_refused_total",
                help,
                &[("limit", limit), labels[0]],
                as_f64(count),
            );
        }
    }
}
