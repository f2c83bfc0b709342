//! Prepares a lab for days, and looks at its nodes.

use super::{
    kinds,
    look::{OWN, SCRIPT, SHARED, Said, Seen},
    model::NODES,
};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};
use tests::lab::Lab;

/// Time limit for starting a lab on a busy machine.
const UP: Duration = Duration::from_secs(120);
/// Time limit for checking a node.
const LOOK: Duration = Duration::from_secs(15);

/// Boots a lab with a cluster.
pub(super) fn up(program: &Path, dir: &Path) -> Result<Lab, String> {
    let lab = Lab::new(program, dir)?;
    lab.up(&[], UP)?;
    write_files(&shared(&lab)).map_err(|e| format!("{}: {e}", dir.display()))?;
    let line = format!("mkdir -p {OWN}");
    for node in NODES {
        lab.sh(node, &line, LOOK).output(&line)?;
    }
    Ok(lab)
}

/// Creates the files that agents read.
fn write_files(shared: &Path) -> io::Result<()> {
    // The empty folder `disk` is what gets mounted.
    fs::create_dir_all(shared.join("disk"))?;
    fs::write(shared.join("look"), SCRIPT)?;
    for (name, text) in kinds::files() {
        fs::write(shared.join(name), text)?;
    }
    Ok(())
}

/// Returns the folder that nodes see as [`SHARED`].
pub(super) fn shared(lab: &Lab) -> PathBuf {
    let name = Path::new(SHARED).file_name().unwrap_or_default();
    lab.dir().join("shared").join(name)
}

/// Checks all nodes in parallel.
pub(super) fn look(lab: &Lab) -> Result<BTreeMap<&'static str, Seen>, String> {
    let line = format!("sh {SHARED}/look");
    let one = |node| {
        let ended = lab.sh(node, &line, LOOK);
        let text = ended.output(&format!("checking {node}"))?;
        Ok((node, Seen::parse(&text)))
    };
    thread::scope(|scope| {
        let looks = NODES.map(|node| scope.spawn(move || one(node)));
        let done = looks.into_iter().map(|look| look.join());
        done.map(|look| {
            look.unwrap_or_else(|_| Err("a thread panicked while checking a node".into()))
        })
        .collect()
    })
}

/// Returns the output of `crm_mon` on a node.
pub(super) fn said(lab: &Lab, node: &str) -> Result<Said, String> {
    let ended = lab.sh(node, "crm_mon --as-xml --inactive", LOOK);
    Ok(Said::parse(&ended.output(&format!("crm_mon on {node}"))?))
}
