//! A warning for the user who adds a second member to a cluster of one.

/// A cluster of two members needs both of them for a quorum. Until the second member runs, nothing can be written.
pub(crate) fn warning(name: &str) -> String {
    format!(
        "The cluster has one member: it accepts no writes until {name} has started. To avoid that, add it with \
         v3's --learner, and promote it when it has caught up."
    )
}
