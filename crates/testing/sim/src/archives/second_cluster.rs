//! A second cluster with the same ID, a shorter retention and a later clock writes to the same store.

use std::time::Duration;

use archive::{Error, Plan, Target};

use super::Archives;
use crate::schedule::Event;
use crate::world::World;
use crate::{Config, Violation};

const RUN_US: u64 = 3_000_000;
const CLOCK_AHEAD_US: i64 = 30 * 86_400_000_000;

impl World {
    /// Checks that the second cluster leaves this one's histories alone, and is not taken for it.
    pub(crate) fn check_second_cluster(&mut self) -> Result<(), Violation> {
        let Some(archives) = self.archives.as_ref().filter(|_| self.config.seed % 8 == 2) else {
            return Ok(());
        };
        let first = self.histories();
        let objects = || {
            let mut names = archives.store.names();
            names.retain(|name| first.iter().any(|it| name.starts_with(&it.id.to_string())));
            names
        };
        let before = objects();

        let mut second =
            World::new(Config { seed: !self.config.seed, verbose: false, ..self.config.clone() });
        let mut settings = Archives { is_mixed: false, ..archives.clone() };
        settings.options.retention = Some(Duration::from_millis(200));
        second.archives = Some(settings);
        second.faults_last = false;
        second.members.values_mut().for_each(|it| it.clock_offset_us += CLOCK_AHEAD_US);
        second.schedule.after(1_000, Event::Client(0));
        second.run_until(RUN_US)?;

        let violation = |detail: &str| Err(Violation::new("archive histories", detail.to_owned()));
        if objects() != before {
            return violation("a second cluster has changed the histories of the first");
        }
        let all = self.histories();
        let [old, new] = [&first, &all].map(|it| it.iter().filter(|it| it.has_base()).count());
        if (1..new).contains(&old) {
            if Plan::new(&archives.reader_of(&all[0]), &all, Target::End).err()
                != Some(Error::Ambiguous)
            {
                return violation("a restore has chosen between two clusters");
            }
            self.stats.add("second clusters on one archive", 1);
        }
        Ok(())
    }
}
