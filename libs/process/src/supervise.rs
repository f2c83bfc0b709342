//! Watches one program until it ends, and kills its process group on timeout or cancellation.

use crate::{End, Finished, capture::Stream};
use host::proc::{self, Stat};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitIdStatus, kill_process_group, pidfd_open,
    pidfd_send_signal, waitid,
};
use std::{
    future::pending,
    io,
    os::fd::{AsFd, OwnedFd},
    process::ChildStdin,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncWriteExt, Interest, unix::AsyncFd},
    net::unix::pipe,
    sync::Notify,
    time::timeout,
};

/// How long to wait after SIGKILL; a process in uninterruptible sleep can outlive it.
const KILL_WAIT: Duration = Duration::from_secs(2);

/// A handle to a process that stays valid even if its id is reused.
#[derive(Debug)]
pub(crate) struct PidFd(AsyncFd<OwnedFd>);

impl PidFd {
    /// Opens a process that cannot disappear meanwhile (our own child), or whose identity is checked afterwards.
    pub(crate) fn open(pid: i32) -> io::Result<Self> {
        let pid = Pid::from_raw(pid).ok_or(io::ErrorKind::InvalidInput)?;
        let fd = pidfd_open(pid, PidfdFlags::empty())?;
        // Reading is the only useful interest: a pidfd becomes readable when the process ends.
        #[expect(
            deprecated,
            reason = "its successor is an unsafe function; with an OwnedFd this one is sound"
        )]
        AsyncFd::with_interest(fd, Interest::READABLE).map(Self)
    }

    /// Waits until the process has ended.
    pub(crate) async fn ended(&self) {
        if self.0.readable().await.is_err() {
            pending().await
        }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        // Whoever needs the process to end looks whether it has.
        let _ = pidfd_send_signal(&self.0, signal);
    }

    fn status(&self, options: WaitIdOptions) -> Option<WaitIdStatus> {
        let options = options | WaitIdOptions::EXITED | WaitIdOptions::NOHANG;
        waitid(WaitId::PidFd(self.0.as_fd()), options)
            .ok()
            .flatten()
    }
}

/// Sends a signal to a process group. The caller has checked that the id still means that group.
pub(crate) fn signal_group(pgid: i32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(pgid) {
        // This fails only if the group is empty, which is what we want.
        let _ = kill_process_group(pid, signal);
    }
}

/// Returns the living processes of a group.
pub(crate) fn members(pgid: i32) -> Vec<Stat> {
    proc::living().filter(|it| it.group == pgid).collect()
}

/// Waits until the group has no living process, without polling.
pub(crate) async fn group_ended(pgid: i32) {
    loop {
        let members = members(pgid);
        if members.is_empty() {
            return;
        }
        for member in members {
            let Ok(fd) = PidFd::open(member.pid) else {
                continue;
            };
            // The id may have been reused between listing and opening.
            if proc::start_time(member.pid) == Some(member.start_time) {
                fd.ended().await;
            }
        }
    }
}

pub(crate) struct Supervisor {
    pub(crate) leader: PidFd,
    pub(crate) pgid: i32,
    pub(crate) stdin: Option<(ChildStdin, Vec<u8>)>,
    pub(crate) stdout: Stream,
    pub(crate) stderr: Stream,
    pub(crate) deadline: Option<Duration>,
    pub(crate) grace: Duration,
    pub(crate) cancel: Arc<Notify>,
    pub(crate) started: Instant,
}

impl Supervisor {
    pub(crate) async fn run(self) -> Finished {
        let Self {
            leader,
            pgid,
            stdin,
            mut stdout,
            mut stderr,
            deadline,
            grace,
            cancel,
            started,
        } = self;
        let watch = watch(&leader, pgid, deadline, grace, &cancel);
        let pump = async {
            tokio::join!(feed(stdin), stdout.pump(), stderr.pump());
            pending::<(End, Vec<i32>)>().await
        };
        let (end, survivors) = tokio::select! {
            biased;
            ended = watch => ended,
            never = pump => never,
        };
        // Only now: until the leader is reaped, neither its process id nor its group id can be reused.
        let _ = leader.status(WaitIdOptions::empty());
        Finished {
            end,
            stdout: stdout.finish(),
            stderr: stderr.finish(),
            elapsed: started.elapsed(),
            survivors,
        }
    }
}

async fn watch(
    leader: &PidFd,
    pgid: i32,
    deadline: Option<Duration>,
    grace: Duration,
    cancel: &Notify,
) -> (End, Vec<i32>) {
    let expired = async {
        match deadline {
            Some(after) => crate::running_time::pass(after).await,
            None => pending().await,
        }
    };
    let why = tokio::select! {
        biased;
        () = leader.ended() => return (end_of(leader), Vec::new()),
        () = cancel.notified() => End::Cancelled,
        () = expired => End::TimedOut,
    };
    (why, end_group(leader, pgid, grace).await)
}

fn end_of(leader: &PidFd) -> End {
    match leader.status(WaitIdOptions::NOWAIT) {
        Some(status) => match (status.exit_status(), status.terminating_signal()) {
            (Some(code), _) => End::Exited(code),
            (None, Some(signal)) => End::Signalled(signal),
            (None, None) => End::Signalled(0),
        },
        None => End::Signalled(0),
    }
}

/// Sends SIGTERM, waits for the grace period, then sends SIGKILL. Returns the processes that survive even that.
async fn end_group(leader: &PidFd, pgid: i32, grace: Duration) -> Vec<i32> {
    let all_ended = || async {
        leader.ended().await;
        group_ended(pgid).await;
    };
    signal_group(pgid, Signal::TERM);
    if timeout(grace, all_ended()).await.is_ok() {
        return Vec::new();
    }
    signal_group(pgid, Signal::KILL);
    if timeout(KILL_WAIT, all_ended()).await.is_ok() {
        return Vec::new();
    }
    members(pgid).iter().map(|s| s.pid).collect()
}

/// Writes the input and closes it. It is no error if the program does not read all of it.
async fn feed(stdin: Option<(ChildStdin, Vec<u8>)>) {
    let Some((end, bytes)) = stdin else { return };
    if let Ok(mut sender) = pipe::Sender::from_owned_fd(end.into()) {
        let _ = sender.write_all(&bytes).await;
    }
}
