//! Certificate policies. No particular policy is asked for, but a CA may demand that some policy
//! holds through the whole chain.
//!
//! Source:     RFC 5280 6.1. Only whether the policy tree has leaves matters here, so only its last
//!             level is kept, and the work is linear.

use std::collections::{BTreeMap, BTreeSet};

use super::certificate::Certificate;
use super::extensions::Policies;

const ANY: &[u8] = b"\x55\x1d\x20\x00";

/// Policies that hold so far, by the names that the next certificate must use for them.
type Holding<'a> = BTreeSet<&'a [u8]>;

/// Returns whether a chain, from the leaf to the root, obeys its own constraints on policies.
/// Those of the root do not count.
pub(super) fn is_obeyed(chain: &[&Certificate]) -> bool {
    let [leaf, intermediates @ .., _root] = chain else { return true };
    let mut holding = Holding::from([ANY]);
    let mut has_gap = false;
    let [mut until_required, mut until_no_mapping, mut until_no_any] = [chain.len(); 3];
    for certificate in intermediates.iter().rev() {
        let policies = &certificate.extensions.policies;
        let is_self_issued = certificate.issuer == certificate.subject;
        has_gap |= policies.asserted.is_empty();
        let maps_any = policies.mappings.iter().any(|(from, to)| from == ANY || to == ANY);
        if maps_any && !has_gap && until_no_mapping > 0 {
            return false;
        }
        holding = narrow(&holding, policies, until_no_any > 0 || is_self_issued);
        holding = rename(holding, policies, until_no_mapping > 0);
        for (left, limit) in [
            (&mut until_required, policies.required_after),
            (&mut until_no_mapping, policies.no_mapping_after),
            (&mut until_no_any, policies.no_any_after),
        ] {
            let step = usize::from(!is_self_issued);
            *left = left.saturating_sub(step).min(limit.unwrap_or(usize::MAX));
        }
    }
    let policies = &leaf.extensions.policies;
    let is_required = until_required <= 1 || policies.required_after == Some(0);
    !is_required || !narrow(&holding, policies, until_no_any > 0).is_empty()
}

/// Returns the policies that still hold after a certificate.
fn narrow<'a>(holding: &Holding<'a>, policies: &'a Policies, counts_any: bool) -> Holding<'a> {
    let named = policies.asserted.iter().map(Vec::as_slice).filter(|policy| *policy != ANY);
    let mut next: Holding<'a> =
        named.filter(|policy| holding.contains(policy) || holding.contains(ANY)).collect();
    if counts_any && policies.asserted.contains(ANY) {
        next.extend(holding);
    }
    next
}

/// Applies the mappings of a certificate. Where mapping is forbidden, a mapped policy is dropped.
fn rename<'a>(mut holding: Holding<'a>, policies: &'a Policies, may_map: bool) -> Holding<'a> {
    let mut targets: BTreeMap<&[u8], Vec<&[u8]>> = BTreeMap::new();
    for (from, to) in &policies.mappings {
        targets.entry(from).or_default().push(to);
    }
    let has_any = holding.contains(ANY);
    targets.retain(|from, _| holding.remove(from) || has_any);
    if may_map {
        holding.extend(targets.into_values().flatten());
    }
    holding
}
