//! `service containers`: registers the containers of a Docker or Podman engine.

pub(super) const COMMAND: cli::Command = cli::Command::group("containers", "", &[]);
