//! One run's change of the directory. It is prepared in memory, so that an error writes nothing.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};

use super::directory::Access;
use super::signing::Subject;
use super::state::{Issued, Serial};
use super::templates::{self, CERTIFICATE_FILE, ca_file, identity_file, list_file};
use super::{Address, CONFIG_FILE, Directory, ENV_FILE, Holder, Side, State};

/// A new state, and the files that differ in it.
pub(crate) struct Change<'a> {
    directory: &'a Directory,
    before: State,
    pub(crate) state: State,
    /// By holder and name.
    files: BTreeMap<String, BTreeMap<&'static str, (Vec<u8>, Access)>>,
    now: i64,
}

/// The result of a change.
pub(crate) struct Written {
    pub(crate) state: State,
    /// The names of the written files, by holder.
    pub(crate) files: BTreeMap<String, Vec<&'static str>>,
    /// The holders whose new certificates expire early, because the CAs do.
    pub(crate) shortened: Vec<String>,
}

impl<'a> Change<'a> {
    pub(crate) fn begin(directory: &'a Directory, now: i64) -> Result<Self> {
        Ok(Self::of(directory, directory.state()?, now))
    }

    /// Begins a new cluster, which has no holders yet.
    pub(crate) fn first(directory: &'a Directory, mut state: State, now: i64) -> Result<Self> {
        if let Some(earlier) = directory.stored_state()? {
            ensure!(
                earlier.holders.is_empty(),
                "{} has a cluster already; choose another directory, or use `etcdutl cert member`",
                directory.quoted()
            );
            // An interrupted `init` has left these records, which mark its directories as ours.
            state.issued = earlier.issued;
        }
        Ok(Self::of(directory, state, now))
    }

    fn of(directory: &'a Directory, mut state: State, now: i64) -> Self {
        let before = state.clone();
        state.generation += 1;
        Self { directory, before, state, files: BTreeMap::new(), now }
    }

    /// Adds a holder with its certificates. It may have the name of a revoked one.
    pub(crate) fn add(&mut self, name: &str, holder: Holder) -> Result<()> {
        let path = self.directory.join(name);
        match self.state.holders.get(name) {
            Some(old) if !old.is_revoked => {
                bail!("{name:?} exists already; `etcdutl cert renew` gives it a new certificate")
            }
            Some(old) => ensure!(
                old.address.is_none() || !self.directory.has(name),
                "{path} has the settings of the revoked member; move that directory away first"
            ),
            None => {
                let is_ours = self.state.issued.iter().any(|issued| issued.name == name);
                ensure!(
                    is_ours || !self.directory.has(name),
                    "{path} exists already; move it away first"
                );
            }
        }

        if let Some(address) = &holder.address {
            for (other, taken) in self.state.members() {
                address.check_apart(name, other, taken)?;
            }
        }

        self.state.holders.insert(name.to_owned(), holder);
        self.issue(name)
    }

    /// Gives a holder new keys and certificates.
    pub(crate) fn issue(&mut self, name: &str) -> Result<()> {
        let State { holders, authorities, issued, .. } = &mut self.state;
        ensure!(
            authorities.not_after() > self.now,
            "the CAs have expired; `etcdutl cert rotate-ca` replaces them"
        );

        let holder = holders.get_mut(name).expect("the caller has looked up the holder");
        holder.not_after = (self.now + holder.valid_seconds).min(authorities.not_after());

        for &side in holder.sides() {
            let serial = Serial::random();
            let hosts = holder.address.as_ref().map(Address::certified_hosts).unwrap_or_default();
            let subject = Subject { name, hosts, serial, not_after: holder.not_after };
            let (certificate, key) = authorities.of(side).issue(subject, self.now)?;

            issued.push(Issued { name: name.to_owned(), side, serial, revoked_at: None });
            let files = self.files.entry(name.to_owned()).or_default();
            let identity = format!("{certificate}{key}");
            files.insert(identity_file(holder, side), (identity.into(), Access::Owner));
            if holder.address.is_none() {
                files.insert(CERTIFICATE_FILE, (certificate.into(), Access::Everybody));
            }
        }
        Ok(())
    }

    /// Revokes all certificates that a name ever got, and returns their number. That includes expired
    /// ones, because connections outlive their certificates.
    pub(crate) fn revoke(&mut self, name: &str) -> usize {
        let mut count = 0;
        for issued in self.state.issued.iter_mut().filter(|issued| issued.name == name) {
            issued.revoked_at.get_or_insert(self.now);
            count += 1;
        }

        if let Some(holder) = self.state.holders.get_mut(name) {
            holder.is_revoked = true;
        }
        count
    }

    /// Returns the names of the holders that are not revoked and that `wanted` accepts.
    pub(crate) fn names(&self, wanted: impl Fn(&Holder) -> bool) -> Vec<String> {
        let holders = self.state.active().filter(|(_, holder)| wanted(holder));
        holders.map(|(name, _)| name.clone()).collect()
    }

    /// Gives a holder the certificates of all trusted CAs. Those that an operator has added stay.
    pub(crate) fn put_authorities(&mut self, name: &str) -> Result<()> {
        let must_stay = |state: &State, block: &str| {
            let der = tls::certificates_in(block.as_bytes()).into_iter().next();
            let Some(outline) = der.as_deref().and_then(tls::Outline::parse) else { return false };
            let name = outline.common_name().unwrap_or_default();

            // A state from an old backup may not know the CA that is in use. So even one of this
            // directory's CAs stays until the rotation's last step.
            let is_in_bundle =
                state.trusted().any(|it| Side::BOTH.iter().any(|side| it.of(*side).name == name));
            !state.owns_authority(&name) || (state.rotation.is_some() && !is_in_bundle)
        };

        for &side in self.state.holders[name].sides() {
            let mut bundle: String =
                self.state.trusted().map(|it| it.of(side).certificate.as_str()).collect();

            // A new holder's directory may have the CAs of an interrupted `init`.
            if self.before.holders.contains_key(name) {
                let old = self.directory.read(&format!("{name}/{}", ca_file(side)))?;
                for block in old
                    .split_inclusive("-----END CERTIFICATE-----")
                    .filter(|it| must_stay(&self.state, it))
                {
                    bundle += &format!("{}\n", block.trim());
                }
            }
            self.put(name, ca_file(side), bundle.into());
        }
        Ok(())
    }

    /// Gives a holder the files that its directory lacks, apart from its identities.
    pub(crate) fn put_missing(&mut self, name: &str) -> Result<()> {
        let directory = self.directory;
        let lacks = |file: &str| !directory.has(&format!("{name}/{file}"));
        let holder = &self.state.holders[name];
        let (is_member, sides) = (holder.address.is_some(), holder.sides());

        if sides.iter().any(|side| lacks(ca_file(*side))) {
            self.put_authorities(name)?;
        }
        if !is_member {
            return if lacks(ENV_FILE) { self.put_env(name) } else { Ok(()) };
        }

        if lacks(CONFIG_FILE) {
            self.put_config(name);
        }
        if sides.iter().any(|side| lacks(list_file(*side))) {
            self.put_lists(&[name.to_owned()])?;
        }
        Ok(())
    }

    /// Gives these members new revocation lists.
    pub(crate) fn put_lists(&mut self, members: &[String]) -> Result<()> {
        // Go's etcd reads only one list, so each list also has the certificates of earlier CAs. A
        // member applies a list to the certificates of every CA that has no list of its own.
        for side in Side::BOTH {
            let State { issued, authorities, generation, .. } = &self.state;
            let of_side = issued.iter().filter(|issued| issued.side == side);
            let revoked = of_side.filter_map(|issued| Some((issued.serial, issued.revoked_at?)));
            let list = authorities.of(side).revocation_list(*generation, revoked, self.now)?;

            for member in members {
                self.put(member, list_file(side), list.clone());
            }
        }
        Ok(())
    }

    /// Gives a new member its configuration, with all members in `initial-cluster`.
    pub(crate) fn put_config(&mut self, name: &str) {
        let Holder { address, install_dir, .. } = &self.state.holders[name];
        let address = address.as_ref().expect("only members have a configuration");
        let directory = install_dir.clone().unwrap_or_else(|| self.directory.join(name));
        let cluster_state = if self.state.has_grown { "existing" } else { "new" };

        let config = templates::config(&self.state, name, address, &directory, cluster_state);
        self.put(name, CONFIG_FILE, config.into());
    }

    /// Gives a client its script, with all members as endpoints.
    pub(crate) fn put_env(&mut self, name: &str) -> Result<()> {
        let directory = match &self.state.holders[name].install_dir {
            Some(directory) => directory.clone(),
            None => {
                let absolute = std::path::absolute(self.directory.join(name))?;
                absolute.to_str().context("the working directory's path is not UTF-8")?.to_owned()
            }
        };
        self.put(name, ENV_FILE, templates::env(&self.state, &directory).into());
        Ok(())
    }

    fn put(&mut self, name: &str, file: &'static str, bytes: Vec<u8>) {
        self.files.entry(name.to_owned()).or_default().insert(file, (bytes, Access::Everybody));
    }

    /// Writes the change. If that is interrupted, the state is still the old one, so the same command
    /// can run again.
    pub(crate) fn commit(self) -> Result<Written> {
        let Self { directory, mut before, state, files, now } = self;

        // A certificate that is written but not recorded could never be revoked.
        let new = &state.issued[before.issued.len()..];
        if !new.is_empty() {
            before.issued.extend_from_slice(new);
            directory.save(&before)?;
        }

        let unfinished = "only a part of the files was written, so run this command again";
        for (holder, files) in &files {
            for (file, (bytes, access)) in files {
                directory.write(holder, file, bytes, *access).context(unfinished)?;
            }
        }
        directory.save(&state).context(unfinished)?;

        let is_shortened = |name: &&String| {
            let Holder { not_after, valid_seconds, .. } = state.holders[*name];
            not_after < now + valid_seconds
        };
        let mut shortened =
            Vec::from_iter(new.iter().map(|it| &it.name).filter(is_shortened).cloned());
        shortened.dedup();

        let files = files.into_iter().map(|(holder, files)| (holder, files.into_keys().collect()));
        Ok(Written { state, files: files.collect(), shortened })
    }
}
