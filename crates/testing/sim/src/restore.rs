//! The cluster is lost, and a new one is made from the archive or from a saved database, as by
//! `snapshot restore`.

use std::path::{Path, PathBuf};

use backend::{BoltEngine, Engine as _};
use datadir::restore::{InitialMembers, Options, run_on};
use member::boot::BootstrapData;
use simdisk::SimDisk;
use types::with_causes;

use crate::Violation;
use crate::transfers::{read_image, write_image};
use crate::world::World;

impl World {
    /// Replaces all members. The cluster must be idle, so that the model still holds afterwards.
    pub(crate) fn restore_cluster(&mut self) -> Result<(), Violation> {
        let source = self.best_informed().and_then(|(process, _)| self.running(process));
        let Some(view) = source.map(|it| it.service.shared.state.view()) else { return Ok(()) };
        let (spare, path) = (SimDisk::new(0).disk(), Path::new("/restored"));
        let view = if self.restore_end_of_archive(spare.as_ref(), path)? {
            self.stats.add("clusters restored from the archive", 1);
            BoltEngine::open(spare.as_ref(), path, true).map_err(failed)?.view()
        } else {
            view
        };
        let image = read_image(view.as_ref()).map_err(failed)?;
        let old: Vec<_> = self.members.values().map(|member| member.process()).collect();
        old.into_iter().for_each(|process| self.leave(process));
        self.found("restored");
        let file = PathBuf::from("/backup");
        let options = Options {
            file,
            data_dir: "/data".into(),
            wal_dir: None,
            skip_hash_check: true,
            raise_by: 0,
            unix_ms: 0,
        };
        let mut voters = Vec::new();
        for member in self.members.values().filter(|member| !member.is_gone) {
            let (disk, BootstrapData { local, cluster_id, members }) =
                (member.disk.disk(), member.bootstrap_data.clone());
            write_image(disk.as_ref(), &options.file, &image).map_err(failed)?;
            run_on(&disk, &options, &InitialMembers { local, cluster_id, members }, &mut |_, _| {})
                .map_err(failed)?;
            member.disk.crash();
            voters.push(local.0);
        }
        self.oracles.cluster_restored(voters);
        self.v2_watch_clients.end();
        self.stats.add("clusters restored", 1);
        self.trace.line(self.schedule.now_us(), || "cluster is restored".to_owned());
        Ok(())
    }
}

fn failed(error: impl std::error::Error) -> Violation {
    Violation::new("restore", with_causes(&error))
}
