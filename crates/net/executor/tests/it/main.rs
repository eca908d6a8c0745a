//! The executor on real threads.

use std::sync::{Arc, Barrier, mpsc};
use std::time::{Duration, Instant};

use executor::{Executor, Priority};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;

#[tokio::test]
async fn sockets_and_urgent_tasks_are_served_while_normal_tasks_block() {
    let executor = Executor::with_cores(1).unwrap();
    let gate = Arc::new(std::sync::RwLock::new(()));
    let (closer, (close, opened)) = (Arc::clone(&gate), mpsc::channel::<()>());
    let (is_closed, closed) = oneshot::channel();
    std::thread::spawn(move || {
        let _closed = closer.write().unwrap();
        is_closed.send(()).unwrap();
        let _ = opened.recv();
    });
    closed.await.unwrap();
    let (entered, mut inside) = tokio::sync::mpsc::unbounded_channel();
    let block = |_| {
        let (gate, entered) = (Arc::clone(&gate), entered.clone());
        executor.spawn(Priority::Normal, async move {
            entered.send(()).unwrap();
            drop(gate.read().unwrap());
        })
    };
    let blocked: Vec<_> = (0..50).map(block).collect();
    for _ in 0..3 {
        inside.recv().await.unwrap();
    }
    let (ours, theirs) = std::os::unix::net::UnixStream::pair().unwrap();
    let open = |socket: std::os::unix::net::UnixStream| {
        socket.set_nonblocking(true).unwrap();
        tokio::net::UnixStream::from_std(socket).unwrap()
    };
    let _echo = executor.spawn(Priority::Urgent, async move {
        let mut socket = open(theirs);
        while let Ok(byte) = socket.read_u8().await {
            socket.write_u8(byte).await.unwrap();
        }
    });
    let mut socket = open(ours);
    for byte in 0..10 {
        socket.write_u8(byte).await.unwrap();
        assert_eq!(socket.read_u8().await.unwrap(), byte);
    }
    drop(close);
    for task in blocked {
        task.await;
    }
}

#[tokio::test]
async fn other_tasks_run_during_a_blocking_call_even_if_marked_brief() {
    for is_brief in [false, true] {
        let (executor, both) = (Executor::with_cores(1).unwrap(), Arc::new(Barrier::new(2)));
        let meet = |both: Arc<Barrier>| {
            executor.spawn(Priority::Urgent, executor::block(is_brief, move || both.wait()))
        };
        let (first, second) = (meet(Arc::clone(&both)), meet(both));
        assert_ne!(first.await.is_leader(), second.await.is_leader());
    }
}

#[tokio::test]
async fn a_timer_fires_at_the_time_that_was_set_last() {
    let executor = Executor::start().unwrap();
    let (mut moved, mut cleared) = (executor.timer(), executor.timer());
    for (first_ms, last_ms) in [(3_600_000, 2), (8, 10), (1, 10), (0, 0)] {
        let now = Instant::now();
        cleared.set(now);
        cleared.clear();
        moved.set(now + Duration::from_millis(first_ms));
        moved.set(now + Duration::from_millis(last_ms));
        tokio::select! {
            () = moved.fired() => assert!(now.elapsed() >= Duration::from_millis(last_ms)),
            () = cleared.fired() => panic!("a cleared timer has fired"),
        }
    }
}

#[tokio::test]
async fn the_executor_survives_a_task_panic_and_cancels_tasks_when_dropped() {
    let executor = Executor::with_cores(1).unwrap();
    executor.spawn(Priority::Normal, async { panic!("on purpose") }).detach();
    let ((started, has_started), (alive, ended)) = (oneshot::channel(), oneshot::channel::<()>());
    let sleeping = async move {
        let _alive = alive;
        started.send(()).unwrap();
        std::future::pending::<()>().await;
    };
    let parent = async {
        executor::spawn(async {
            drop(tokio::time::timeout(Duration::from_secs(3600), sleeping).await)
        })
    };
    executor.spawn(Priority::Normal, parent).await;
    has_started.await.unwrap();
    drop(executor);
    assert!(ended.await.is_err());
}
