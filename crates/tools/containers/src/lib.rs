//! Registers the containers of a Docker or Podman engine as services.
