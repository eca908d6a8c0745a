//! The implementation for Linux.

mod alarm;
mod cached_read;
mod children;
mod conduit;
mod files;
mod huge_pages;
mod memory;
mod port_user;
mod process;
mod send_queue;
mod usage;
mod write_profile;

pub use alarm::Alarm;
pub use cached_read::read_cached;
pub use children::{adopt_orphans, children, disposition, is_from_terminal};
pub use conduit::Conduit;
pub use files::{advise, allocate, direct_flag, mount_id, reserve, try_ofd_lock};
pub use huge_pages::{refuse_huge_pages, with_huge_pages};
pub use memory::{memory_limit, resident_bytes};
pub use port_user::port_user;
pub use process::{
    abstract_address, open_files, own_executable, raise_open_files_limit, terminate_with_parent,
    wait_for_cpu_time,
};
pub use send_queue::unsent_bytes;
pub use usage::usage;
pub use write_profile::write_profile;
