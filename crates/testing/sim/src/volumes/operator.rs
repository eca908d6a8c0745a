//! A client that writes and reads, and an operator who knows only what the members report.

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use types::{NodeId, RequestId};

use super::{Checked, SECOND_US, STEP_US, Sites};
use crate::Violation;
use crate::notes::StateNote;
use crate::process::poll_once;
use crate::requests::{ClientResponse, Request};

/// How long the operator waits for the cluster to heal by itself.
const HEAL_TIMEOUT_US: u64 = 25 * SECOND_US;
const REMEDIES_MAX: usize = 4;
const REQUEST_STEPS: usize = 12;

impl Sites {
    /// Waits until all machines of a site are voters with the same data, and applies the remedies that
    /// they name. Returns whether it needed any.
    pub(super) fn heal(&mut self, site: usize) -> Checked<bool> {
        for remedies in 0..=REMEDIES_MAX {
            let deadline_us = self.now_us + HEAL_TIMEOUT_US;
            while self.now_us < deadline_us {
                if self.probe(site)? == self.site(site).len() && self.is_whole(site)? {
                    return Ok(remedies > 0);
                }
                self.advance(SECOND_US / 2)?;
            }
            self.apply_remedy(site)?;
        }
        Err(self.stuck(site, "the remedies do not help"))
    }

    /// Reads at every machine before and after a write at one. Returns how many serve.
    pub(super) fn probe(&mut self, site: usize) -> Checked<usize> {
        let serving = self.read_all(site)?;
        let Some(&writer) = serving.choose(&mut self.rng) else { return Ok(0) };
        let Some(value) = self.write(writer)? else { return Ok(0) };
        self.acknowledged[site] = value;
        Ok(self.read_all(site)?.len())
    }

    /// Returns the written value if it was acknowledged.
    pub(super) fn write(&mut self, index: usize) -> Checked<Option<u64>> {
        let value = self.requests + 1;
        let responses =
            self.request(&[index], &Request::Put { key: 0, value: value.to_string(), lease: 0 })?;
        if responses.is_empty() {
            self.abandoned.insert(value);
        }
        Ok(responses.first().map(|_| value))
    }

    pub(super) fn read_all(&mut self, site: usize) -> Checked<Vec<usize>> {
        let responses = self.request(&self.site(site), &Request::Read { key: 0 })?;
        for (index, response) in &responses {
            let ClientResponse::Read { value, .. } = response else { unreachable!("{response:?}") };
            let (found, expected) = (
                value.as_ref().and_then(|it| it.parse().ok()).unwrap_or(0),
                self.acknowledged[site],
            );
            if found < expected && !self.abandoned.contains(&found) {
                return Err(Violation::new(
                    "one history",
                    format!("{index} serves write {found} after {expected}"),
                ));
            }
        }
        for (index, _) in &responses {
            self.machines[*index].has_served = true;
        }
        Ok(responses.into_iter().map(|it| it.0).collect())
    }

    /// Sends a request to each of these machines that has a leader, and returns the responses.
    fn request(
        &mut self,
        machines: &[usize],
        request: &Request,
    ) -> Checked<Vec<(usize, ClientResponse)>> {
        let mut responses = Vec::new();
        self.requests += 1;
        for &index in machines {
            if let Some(running) =
                self.machines[index].running().filter(|it| it.shared().raft.view().leader.is_some())
            {
                let (id, service) = (RequestId(self.requests), running.process.service.clone());
                running.process.calls =
                    [(id, Box::pin(service.serve(id, request.clone())) as _)].into();
            }
        }
        for step in 0..=REQUEST_STEPS {
            let mut is_pending = false;
            for &index in machines {
                let Some(running) = self.machines[index].running() else { continue };
                running.process.calls.retain(|_, call| {
                    poll_once(call).map(|it| responses.extend(it.map(|it| (index, it)))).is_none()
                        && step < REQUEST_STEPS
                });
                is_pending |= !running.process.calls.is_empty();
            }
            self.advance(if is_pending { STEP_US } else { 0 })?;
        }
        Ok(responses)
    }

    fn is_whole(&self, site: usize) -> Checked<bool> {
        let machines = self.site(site);
        let states: Vec<_> =
            machines.iter().filter_map(|it| Some(self.process_of(*it)?.process.state())).collect();
        let states = || states.iter().map(|it| &it.machine);
        let is_voter = |index: &usize| {
            states()
                .all(|it| it.membership().voters().any(|it| it.id == self.machines[*index].own.id))
        };
        let Some(first) = states().next().filter(|_| machines.iter().all(is_voter)) else {
            return Ok(false);
        };
        if states().any(|it| it.applied_index() != first.applied_index()) {
            return Ok(false);
        }
        if states().any(|it| StateNote::of(it).hash != StateNote::of(first).hash) {
            return Err(Violation::new("one history", "members have applied different entries"));
        }
        Ok(true)
    }

    /// Gives all machines one of the flags that any of them names, and restarts them.
    fn apply_remedy(&mut self, site: usize) -> Checked {
        let machines = self.site(site);
        let words = machines.iter().flat_map(|it| self.machines[*it].reason.split([' ', '.', ';']));
        let remedies: Vec<_> = words
            .filter_map(|it| it.strip_prefix("--")?.split_once('='))
            .filter(|(flag, _)| ["recover-from", "set-aside"].contains(flag))
            .collect();
        let Some((flag, ids)) = remedies.choose(&mut self.rng) else {
            return Err(self.stuck(site, "nobody names a remedy"));
        };
        let ids: Vec<_> =
            ids.split(',').filter_map(|it| u64::from_str_radix(it, 16).ok().map(NodeId)).collect();
        let is_recovery = *flag == "recover-from";
        self.log(format!("remedy: {flag} {ids:x?}"));
        self.stats.add(if is_recovery { "remedy: recover" } else { "remedy: set aside" }, 1);
        self.acknowledged[site] = 0;
        for &index in &machines {
            let orders = &mut self.machines[index].orders;
            if is_recovery {
                orders.recover_from = ids.first().copied();
            } else {
                orders.set_aside.clone_from(&ids);
            }
        }
        self.restart(&machines);
        Ok(())
    }

    pub(super) fn restart(&mut self, machines: &[usize]) {
        for &index in machines {
            self.machines[index].stop_until(self.now_us + self.rng.random_range(0..SECOND_US / 2));
        }
    }

    pub(super) fn stuck(&self, site: usize, why: &str) -> Violation {
        let reasons: Vec<_> =
            self.site(site).into_iter().map(|it| &self.machines[it].reason).collect();
        Violation::new("way out", format!("{why}: {reasons:?}"))
    }
}
