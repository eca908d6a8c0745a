use std::sync::mpsc;

use super::*;

/// A stream that blocks until the test lets it continue.
struct Unread {
    asked: mpsc::Sender<()>,
    goes_on: mpsc::Receiver<()>,
    written: mpsc::Sender<String>,
}

impl Write for Unread {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let _ = self.asked.send(());
        // Receiving fails when the test drops the sender. The stream blocks until then.
        let _ = self.goes_on.recv();
        let text = String::from_utf8(bytes.to_vec()).unwrap();
        let _ = self.written.send(text);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns an output that blocks at its first line, a sender that unblocks it when dropped, and the
/// written text.
fn hanging(first: &Arc<str>) -> (Output, mpsc::Sender<()>, mpsc::Receiver<String>) {
    let (asked, was_asked) = mpsc::channel();
    let (reader, goes_on) = mpsc::channel();
    let (written, lines) = mpsc::channel();
    let stream = Box::new(Unread { asked, goes_on, written });
    let output = Output::start(stream, Box::new(missing)).unwrap();
    output.push(first);
    was_asked.recv().unwrap();
    (output, reader, lines)
}

fn missing(count: u64) -> String {
    format!("{count} missing\n")
}

fn push(output: &Output, line: impl Into<Arc<str>>) {
    output.push(&line.into());
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

#[test]
fn a_blocked_output_drops_lines_and_reports_their_number() {
    let (output, reader, lines) = hanging(&"first\n".into());
    for number in 0..LINES_MAX + 10 {
        push(&output, format!("{number}\n"));
    }
    assert!(!output.flush(Instant::now()));
    drop(reader);
    assert!(output.flush(soon()));
    push(&output, "last\n");
    assert!(output.flush(soon()));
    let mut expected = vec!["first\n".to_owned()];
    expected.extend((0..LINES_MAX).map(|number| format!("{number}\n")));
    expected.extend(["10 missing\n".to_owned(), "last\n".to_owned()]);
    assert!(lines.try_iter().eq(expected));
}

#[test]
fn a_blocked_output_drops_lines_beyond_its_byte_limit() {
    let long: Arc<str> = "x".repeat(BYTES_MAX / 4).into();
    let (output, reader, lines) = hanging(&long);
    for _ in 0..20 {
        output.push(&long);
    }
    drop(reader);
    assert!(output.flush(soon()));
    let lines: Vec<String> = lines.try_iter().collect();
    assert_eq!((lines.len(), lines.last()), (6, Some(&missing(16))));
}

#[test]
fn after_a_write_error_lost_lines_are_reported_on_a_new_line() {
    let written: Arc<Mutex<Vec<u8>>> = Arc::default();
    /// A stream that accepts three bytes at a time, and nothing while it is full.
    struct Small(Arc<Mutex<Vec<u8>>>, Arc<Mutex<usize>>);
    impl Write for Small {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let mut room = self.1.lock();
            let count = bytes.len().min(3).min(*room);
            if count == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            *room -= count;
            self.0.lock().extend_from_slice(&bytes[..count]);
            Ok(count)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let room = Arc::new(Mutex::new(9));
    let stream = Box::new(Small(Arc::clone(&written), Arc::clone(&room)));
    let output = Output::start(stream, Box::new(missing)).unwrap();
    push(&output, "one\n");
    push(&output, "two two\n");
    push(&output, "three\n");
    assert!(output.flush(soon()));
    *room.lock() = 1000;
    push(&output, "four\n");
    assert!(output.flush(soon()));
    let text = String::from_utf8(written.lock().clone()).unwrap();
    assert_eq!(text, "one\ntwo t\n2 missing\nfour\n");
}
