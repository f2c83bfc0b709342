//! Asks the system's user database about callers.
//!
//! It may be a directory server that hangs, and a look-up cannot be cancelled. So look-ups have threads that nothing else uses,
//! and each user occupies only one of them for each [`Topic`].

use super::GROUP;
use crate::log::Throttle;
use nix::unistd::{Group, Uid, User, getgrouplist};
use process::threads::ThreadPool;
use std::{
    collections::BTreeMap,
    ffi::CString,
    io,
    sync::{Arc, LazyLock, Mutex, PoisonError},
    time::Duration,
};
use tokio::time::timeout;

/// Time limit of a look-up.
const LIMIT: Duration = Duration::from_secs(2);

static THREADS: ThreadPool = ThreadPool::new("users", 16);
static LOG: LazyLock<Throttle> = LazyLock::new(Throttle::default);
static USERS: Mutex<BTreeMap<u32, Known>> = Mutex::new(BTreeMap::new());

/// What is asked about a user. One may hang while the other is answered from local files.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    Membership,
    Names,
}

/// What the last look-ups of a user have shown. It only explains a refusal, and never grants anything.
#[derive(Default)]
struct Known {
    name: Option<String>,
    is_unanswered: bool,
    /// Held until a look-up has really ended.
    turns: BTreeMap<Topic, Arc<tokio::sync::Mutex<()>>>,
}

/// Starts the first thread that looks up callers, so that tools are still served when the host can create no more.
///
/// # Errors
/// The host cannot create a thread.
pub fn reserve_threads() -> io::Result<()> {
    THREADS.reserve(1)
}

/// Runs a blocking look-up about a user. Returns `None` if the database does not answer in time.
pub(super) async fn look_up<T: Send + 'static>(
    uid: u32,
    topic: Topic,
    question: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let turn = known(uid, |known| known.turns.entry(topic).or_default().clone());
    let asking = async {
        let turn = turn.lock_owned().await;
        let answer = THREADS.run(move || {
            let _turn = turn;
            question()
        });
        answer.await.ok()
    };
    let answer = timeout(LIMIT, asking).await.ok().flatten();
    known(uid, |known| known.is_unanswered = answer.is_none());
    if let Some(text) = why_unknown(uid) {
        LOG.warn(&text);
    }
    answer
}

/// Returns the message for a user whose last look-up got no answer.
pub(super) fn why_unknown(uid: u32) -> Option<String> {
    known(uid, |known| known.is_unanswered).then(|| {
        format!(
            "cannot look up user {}: this host's user database does not answer; check its directory server, or use root",
            describe(uid)
        )
    })
}

/// Names a user without asking the database.
pub(super) fn describe(uid: u32) -> String {
    let name = known(uid, |known| known.name.clone());
    name.map_or_else(|| uid.to_string(), |name| format!("{name} ({uid})"))
}

/// Returns the names of a user and of that user's groups. Blocks.
pub(super) fn names(uid: u32) -> Option<(String, Vec<String>)> {
    let user = user(uid)?;
    let groups = getgrouplist(&CString::new(&*user.name).ok()?, user.gid).ok()?;
    let names = groups.into_iter().filter_map(|g| Group::from_gid(g).ok()?);
    Some((user.name, names.map(|g| g.name).collect()))
}

/// Returns whether a user is in [`GROUP`]. Blocks. The list of all groups comes last, because it asks every source, even for a
/// local member of a local group.
pub(super) fn in_group(uid: u32, gid: u32) -> bool {
    let group = Group::from_name(GROUP).ok().flatten();
    if group.as_ref().is_some_and(|g| g.gid.as_raw() == gid) {
        return true;
    }
    let (Some(user), Some(group)) = (user(uid), group) else {
        return false;
    };
    let all = || getgrouplist(&CString::new(&*user.name).ok()?, user.gid).ok();
    group.mem.contains(&user.name) || all().is_some_and(|all| all.contains(&group.gid))
}

fn user(uid: u32) -> Option<User> {
    let user = User::from_uid(Uid::from_raw(uid)).ok()??;
    known(uid, |known| known.name = Some(user.name.clone()));
    Some(user)
}

fn known<T>(uid: u32, access: impl FnOnce(&mut Known) -> T) -> T {
    let mut users = USERS.lock().unwrap_or_else(PoisonError::into_inner);
    access(users.entry(uid).or_default())
}
