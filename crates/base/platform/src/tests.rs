//! The contract that both implementations fulfil.

use std::fs::File;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::signal::{SigSet, Signal, raise};
use nix::unistd::Pid;

use crate::posix::{cpu_time, is_any_pending, is_ignored, is_in_group};

const SHORT: Duration = Duration::from_millis(5);
const LONG: Duration = Duration::from_secs(3600);

fn is_readable(alarm: &impl AsFd, timeout_ms: u16) -> bool {
    poll(&mut [PollFd::new(alarm.as_fd(), PollFlags::POLLIN)], timeout_ms).unwrap() == 1
}

macro_rules! contract {
    ($system:ident) => {
        mod $system {
            use super::*;
            use crate::$system::*;

            #[test]
            fn a_conduit_moves_bytes_between_sockets_without_waiting() {
                use std::io::{ErrorKind, Read as _, Write as _};
                let pair = || std::os::unix::net::UnixStream::pair().unwrap();
                let ((mut sender, from), (to, mut receiver)) = (pair(), pair());
                from.set_nonblocking(true).unwrap();
                let mut conduit = Conduit::new().unwrap();
                assert_eq!(conduit.fill(from.as_fd()).unwrap_err().kind(), ErrorKind::WouldBlock);

                sender.write_all(b"bytes").unwrap();
                assert_eq!(conduit.fill(from.as_fd()).unwrap(), 5);
                assert_eq!(conduit.drain(to.as_fd()).unwrap(), 5);
                let mut received = [0; 5];
                receiver.read_exact(&mut received).unwrap();
                assert_eq!(&received, b"bytes");

                sender.shutdown(std::net::Shutdown::Write).unwrap();
                assert_eq!(conduit.fill(from.as_fd()).unwrap(), 0);
            }

            #[test]
            fn clearing_resetting_or_waiting_makes_a_fired_alarm_unreadable() {
                let alarm = Alarm::new().unwrap();
                let discards: [fn(&Alarm); 3] =
                    [Alarm::clear, |it| it.set(LONG, None), |it| it.wait().unwrap()];
                for discard in discards {
                    for delay in [Duration::ZERO, SHORT] {
                        let began = Instant::now();
                        alarm.set(delay, None);
                        assert!(is_readable(&alarm, 60_000));
                        assert!(began.elapsed() >= delay);
                        discard(&alarm);
                        assert!(!is_readable(&alarm, 20));
                    }
                }
            }

            #[test]
            fn an_alarm_with_an_interval_fires_repeatedly() {
                let alarm = Alarm::new().unwrap();
                let began = Instant::now();
                alarm.set(3 * SHORT, Some(SHORT));
                for periods in 3..8 {
                    alarm.wait().unwrap();
                    assert!(began.elapsed() >= periods * SHORT);
                }
            }

            #[test]
            fn wait_for_cpu_time_returns_after_another_thread_uses_the_cpu() {
                let before = cpu_time();
                let waiter = std::thread::spawn(|| wait_for_cpu_time(10 * SHORT));
                while !waiter.is_finished() {}
                assert!(cpu_time() - before >= 5 * SHORT);
            }

            #[test]
            fn children_lists_a_running_child() {
                let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
                let id = Pid::from_raw(child.id().cast_signed());
                assert!(children(Pid::this()).unwrap().contains(&id));
                assert_eq!(children(id), Some(Vec::new()));
                child.wait().unwrap();
            }

            #[test]
            fn open_file_counts_mount_ids_and_resource_limits_are_plausible() {
                raise_open_files_limit().unwrap();
                let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
                assert!(soft >= hard.min(10_240));
                let files = [(); 100].map(|()| File::open(own_executable()).unwrap());
                assert!(open_files().unwrap() >= 100);
                assert_eq!(mount_id(&files[0]), mount_id(&files[1]));
                assert_ne!(mount_id(&files[0]), mount_id(&File::open("/dev/null").unwrap()));
                assert!((64 << 20..1 << 50).contains(&memory_limit().unwrap()));
            }
        }
    };
}

#[cfg(target_os = "linux")]
contract!(linux);
contract!(portable);

#[test]
fn signals_are_pending_while_blocked() {
    let blocked = SigSet::from(Signal::SIGUSR2);
    blocked.thread_block().unwrap();
    assert!(!is_any_pending(&[Signal::SIGUSR2]));
    raise(Signal::SIGUSR2).unwrap();
    assert!(is_any_pending(&[Signal::SIGTERM, Signal::SIGUSR2]));
    assert!(!is_any_pending(&[Signal::SIGTERM]));
    assert_eq!(blocked.wait(), Ok(Signal::SIGUSR2));
}

#[test]
fn is_ignored_is_true_for_sigpipe_and_false_for_sigusr2() {
    assert!(is_ignored(Signal::SIGPIPE));
    assert!(!is_ignored(Signal::SIGUSR2));
}

#[test]
fn is_in_group_is_true_for_the_effective_group_id() {
    assert!(is_in_group(nix::unistd::getegid().as_raw()));
    assert!(!is_in_group(0x7654_3210));
}
