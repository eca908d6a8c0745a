//! Renders a template from one state of the store.
//!
//! A template names its keys only while it is rendered, and one key may name the next. So a render
//! takes several rounds. They all read v3 at the same revision; otherwise a template whose keys
//! change faster than a round would never finish.

use std::collections::BTreeSet;
use std::sync::Arc;

use gotemplate::{Data, Wanted};

use super::{Job, JobError, Report, needs};
use crate::grace::drop_out_of_service;
use crate::store::{Found, Needs, ReadError, Reading};

/// Maximum number of keys, prefixes and services that one template may ask for.
const WANTED_MAX: usize = 20_000;
/// Maximum number of consecutive rounds that discover new keys. The render then fails.
const ROUNDS_MAX: usize = 64;
/// Maximum number of attempts at a render. If v2 keys keep changing, the last attempt is used, and
/// the watch triggers another render. If the revision keeps being compacted, the render fails.
const ATTEMPTS_MAX: usize = 4;

impl Job {
    /// Returns the text of the file, or `None` if its keys are the same as at the last render.
    /// Records the dependencies and the digest in `report`.
    pub(super) async fn render(
        self: &Arc<Self>,
        report: &mut Report,
    ) -> Result<Option<Vec<u8>>, JobError> {
        let mut attempts = 0;
        let mut last_v2_digest = None;
        loop {
            let mut reading = Reading::new(&self.store);
            let result = self.render_from(&mut reading, report).await;
            attempts += 1;

            let v2_digest = reading.doubtful_v2_digest();
            let must_repeat = match &result {
                Err(JobError::Read(ReadError::Compacted)) => true,
                Err(JobError::Read(ReadError::TooLarge)) => {
                    // The cause may be a dependency that the template no longer has.
                    report.wanted = Some(BTreeSet::new());
                    false
                }
                Ok(None) | Err(JobError::Read(_)) => false,
                Ok(Some(_)) | Err(_) => v2_digest.is_some() && v2_digest != last_v2_digest,
            };
            if !must_repeat || attempts == ATTEMPTS_MAX {
                return result;
            }
            last_v2_digest = v2_digest;
        }
    }

    async fn render_from(
        self: &Arc<Self>,
        reading: &mut Reading<'_>,
        report: &mut Report,
    ) -> Result<Option<Vec<u8>>, JobError> {
        // The last dependencies are a good guess, so most renders need only one round.
        let mut available = report.wanted.clone().unwrap_or_else(|| self.wanted.clone());
        let mut needs = self.needs(&available);

        for _ in 0..=ROUNDS_MAX {
            reading.extend(&needs).await.map_err(JobError::Read)?;
            let found = self.with_kept_keys(reading.found().clone(), &needs, report).await;
            report.digest = Some(found.digest());

            let is_as_before = report.wanted.is_none() && report.digest == self.digest;
            if is_as_before && reading.verify(&needs).await.is_ok() {
                return Ok(None);
            }

            let names = available.clone();
            let (wanted, output) = self.blocking(move |job| job.execute(&found, &names)).await?;
            if wanted.len() > WANTED_MAX {
                break;
            }
            needs = self.needs(&wanted);
            report.wanted = Some(wanted.clone());

            if wanted.is_subset(&available) {
                reading.verify(&needs).await.map_err(JobError::Read)?;
                return output.map(Some);
            }
            // Earlier keys stay available, or a template could alternate between two sets of keys.
            available.extend(wanted);
        }

        report.wanted = Some(BTreeSet::new());
        Err(JobError::Template(format!(
            "the template asks for more than {WANTED_MAX} keys, or follows more than {ROUNDS_MAX} in a row"
        )))
    }

    fn needs(&self, wanted: &BTreeSet<Wanted>) -> Needs {
        needs(&self.plan.resource, wanted, &self.settings)
    }

    /// Adds the keys that have expired in an outage, and are within their grace period.
    async fn with_kept_keys(&self, mut found: Found, needs: &Needs, report: &mut Report) -> Found {
        let Some(grace) = &self.grace else { return found };
        drop_out_of_service(&mut report.expiring, &self.store.v3.client).await;

        let count = grace.restore(&mut report.expiring, needs, &mut found);
        if count > 0 {
            let time = self.settings.outage_grace;
            self.settings.log.warning(format_args!(
                "Keeping {count} expired key(s) in {} for up to {time:?} after an outage (-outage-grace)",
                self.plan.resource.dest.display()
            ));
        }
        found
    }

    /// Runs the template on the keys in `available`. Returns what it has asked for, and its output.
    fn execute(
        &self,
        found: &Found,
        available: &BTreeSet<Wanted>,
    ) -> (BTreeSet<Wanted>, Result<Vec<u8>, JobError>) {
        let keys = Arc::new(self.keys(found, available));
        let services = Arc::new(self.services(found, available));
        let rendered = self.plan.template.render(&Data { keys, services });

        let output = rendered.output.map_err(|error| {
            if error.absent_key().is_some() {
                JobError::AbsentKey(error.to_string())
            } else if rendered.has_lookup_failed {
                JobError::Lookup(error.to_string())
            } else {
                JobError::Template(error.to_string())
            }
        });
        (rendered.wanted, output)
    }
}
