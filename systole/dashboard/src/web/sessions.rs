//! Who is logged in. Sessions are kept in memory, on this node only.

use super::{accounts::Account, listen::Visitor, proposals::Proposals};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use transport::config::Web;

/// The most sessions of one user; a further one ends the oldest.
const PER_USER: usize = 16;

#[derive(Clone, Debug)]
pub(super) struct Session {
    /// The secret in the cookie.
    pub(super) id: String,
    /// The secret in every form, which a page from elsewhere cannot know.
    pub(super) token: String,
    pub(super) account: Account,
    pub(super) from: Visitor,
    pub(super) proposals: Arc<Proposals>,
    began: Instant,
    used: Instant,
}

#[derive(Debug)]
pub(super) struct Sessions {
    idle: Duration,
    most: Duration,
    /// Hashed with a random key, so that the time of a lookup tells nothing about an id.
    all: Mutex<HashMap<String, Session>>,
}

impl Sessions {
    pub(super) fn new(settings: &Web) -> Self {
        Self {
            idle: Duration::from_secs(settings.session_idle_s),
            most: Duration::from_secs(settings.session_max_s),
            all: Mutex::default(),
        }
    }

    /// Returns the id of a new session.
    pub(super) fn begin(&self, account: Account, from: Visitor, now: Instant) -> String {
        let mut all = self.alive(now);
        let theirs = || all.values().filter(|session| session.account == account);
        let oldest = theirs()
            .min_by_key(|session| session.used)
            .map(|s| s.id.clone());
        if let Some(oldest) = oldest.filter(|_| theirs().count() >= PER_USER) {
            all.remove(&oldest);
        }
        let id = secret();
        let session = Session {
            id: id.clone(),
            token: secret(),
            account,
            from,
            proposals: Arc::default(),
            began: now,
            used: now,
        };
        all.insert(id.clone(), session);
        id
    }

    /// Returns a session that has not ended. `by_person`: the request keeps it from being idle.
    pub(super) fn find(&self, id: &str, now: Instant, by_person: bool) -> Option<Session> {
        let mut all = self.alive(now);
        let session = all.get_mut(id)?;
        if by_person {
            session.used = now;
        }
        Some(session.clone())
    }

    pub(super) fn end(&self, id: &str) {
        self.alive(Instant::now()).remove(id);
    }

    fn alive(&self, now: Instant) -> MutexGuard<'_, HashMap<String, Session>> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, s| {
            now.duration_since(s.used) < self.idle && now.duration_since(s.began) < self.most
        });
        all
    }
}

/// 256 bits from a generator that is fit for secrets.
pub(super) fn secret() -> String {
    format!(
        "{:032x}{:032x}",
        rand::random::<u128>(),
        rand::random::<u128>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_when_idle_and_when_old() {
        let sessions = Sessions::new(&Web {
            session_idle_s: 10,
            session_max_s: 25,
            ..Web::default()
        });
        let start = Instant::now();
        let account = Account {
            name: "ann".to_owned(),
            uid: 1000,
            gid: 189,
            shadow: 0,
        };
        let [used, watched] = [(); 2]
            .map(|()| sessions.begin(account.clone(), Visitor([192, 0, 2, 1].into()), start));
        let lives = |s: u64| {
            let now = start + Duration::from_secs(s);
            [(&used, true), (&watched, false)]
                .map(|(id, by_person)| sessions.find(id, now, by_person).is_some())
        };
        assert_eq!(lives(9), [true, true]);
        assert_eq!(lives(18), [true, false]);
        assert_eq!(lives(26), [false, false]);
    }
}
