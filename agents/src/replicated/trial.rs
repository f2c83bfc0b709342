//! The action `trial`, which finds out whether this copy could follow each of the others, and whether its server would start again.
//!
//! It holds the lock of the operations only while it prepares, so no failover waits for it. A password that a server has refused is not
//! sent to that server again, because repeated refusals can lock an account.

use super::{
    Driver, Shell as _, log,
    ways::{self, Way},
};
use crate::{
    call::{Call, Failure},
    scratch,
};
use protocol::copies::State;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fs, path::PathBuf, thread};

/// The name of the action. It prints [`Results`] in JSON.
pub const ACTION: &str = "trial";

/// Work that has been prepared under the lock, and needs it no longer.
pub(crate) type Attempt<E> = Box<dyn FnOnce() -> Result<(), E> + Send>;

/// Why a login has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The words of the server or of its client library.
    pub text: String,
    /// The server has refused the password. This result stands until a clean-up, or until a parameter changes.
    pub is_of_password: bool,
}

/// What has failed.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Results {
    /// Why the server would not start again with its configuration files.
    pub configuration: Option<String>,
    /// The refused logins, by the node of the other copy.
    pub logins: BTreeMap<String, Refusal>,
}

/// The refused passwords by node, with a digest of the parameters that were used.
type Remembered = (Vec<u8>, BTreeMap<String, Refusal>);

pub(super) fn run<D: Driver>(call: &Call) -> Result<(), Failure> {
    let parameters = fingerprint(call);
    let (known, mut logins): Remembered = scratch::read(&file::<D>(call));
    logins.retain(|_, _| known == parameters);
    let mut driver = D::open(call)?;
    let configuration = driver.configuration_trial();
    let mut attempts = Vec::new();
    for (node, direct, way) in ways_to_sound_copies(&mut driver)? {
        if !logins.contains_key(&node) {
            attempts.extend(driver.login_trial(&direct, &way).map(|it| (node, it)));
        }
    }
    drop(driver);
    let begun = attempts
        .into_iter()
        .filter_map(|(node, attempt)| Some((node, thread::Builder::new().spawn(attempt).ok()?)));
    let begun = Vec::from_iter(begun);
    let configuration = configuration.and_then(|attempt| attempt().err());
    let ended = begun.into_iter();
    logins.extend(ended.filter_map(|(node, it)| Some((node, it.join().ok()?.err()?))));
    let mut passwords = logins.clone();
    passwords.retain(|_, it| it.is_of_password);
    if !passwords.is_empty() {
        log(scratch::write(&file::<D>(call), &(parameters, passwords)));
    }
    let results = Results {
        configuration,
        logins,
    };
    client::output::print(&serde_json::json!(results).to_string());
    Ok(())
}

/// Lets the next trial send the refused passwords again.
pub(super) fn forget<D: Driver>(call: &Call) {
    // Usually there is no such file.
    let _ = fs::remove_file(file::<D>(call));
}

/// A copy that does not replicate has a problem of its own in the status, so no login from it or to it is tried.
fn ways_to_sound_copies<D: Driver>(driver: &mut D) -> Result<Vec<(String, Way, Way)>, String> {
    let (me, mut sound) = (driver.me()?, driver.cluster()?.reports());
    sound.retain(|_, it| {
        let replicates = [State::Primary, State::Synchronous, State::Asynchronous];
        it.problem.is_none() && replicates.contains(&it.state)
    });
    if sound.remove(&me).is_none() {
        return Ok(Vec::new());
    }
    let ways = sound.into_keys().filter_map(|node| {
        let direct = driver.direct_way(&node)?;
        let way = ways::if_chosen(driver, &node, &direct)?;
        Some((node, direct, way))
    });
    Ok(ways.collect())
}

fn fingerprint(call: &Call) -> Vec<u8> {
    let parameters = serde_json::json!(call.lasting()).to_string();
    digest(&SHA256, parameters.as_bytes()).as_ref().to_vec()
}

fn file<D: Driver>(call: &Call) -> PathBuf {
    scratch::file::<D::State>(call, "refusals")
}
