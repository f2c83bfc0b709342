//! Refuses a command at its beginning if the daemons would refuse one of its later steps.

use cib::acl;
use client::{Failure, exit, source::Source};
use nix::unistd::{User, geteuid};
use std::{fs, os::unix::fs::MetadataExt as _};

/// Checks that no access control list applies to the caller. The daemons' own user is always free.
pub(crate) fn check_is_free(source: &mut Source) -> Result<(), Failure> {
    let (document, uid) = (source.document()?, geteuid());
    let user = User::from_uid(uid).ok().flatten();
    let name = user.map_or_else(|| uid.to_string(), |it| it.name);
    let state = fs::metadata(&source.live()?.config().paths.state_dir);
    let runs_daemons = state.is_ok_and(|it| it.uid() == uid.as_raw());
    if runs_daemons || !source.is_partial() && !acl::binds(&document, &name) {
        return Ok(());
    }
    let text = format!(
        "user {name} is subject to access control lists: only root and hacluster may do this while enable-acl is on"
    );
    Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text))
}
