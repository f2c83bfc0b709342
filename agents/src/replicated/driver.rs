//! What the shell needs from the code that knows one kind of server.

use super::{
    RECORD,
    comparison::Content,
    relay::Duty,
    trial::{Attempt, Refusal},
    ways::{Endpoint, Way},
};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    scratch::Remembered,
};
use ocf_runner::OcfCode;
use process::remains::Process;
use protocol::copies::{Advice, Report};
use replication::{Nodes, Record, Score};
use serde::Serialize;
use std::path::PathBuf;

/// The copy on this node, for the time of one operation. Any operation may be killed at any moment, so a driver saves what it must not
/// forget before it acts.
pub(crate) trait Driver: Sized + 'static {
    /// What it remembers until the node boots.
    type State: Remembered;
    /// What the copies tell each other in their reports.
    type Hints: Default + Serialize;
    /// What the relay does for this kind of server, besides the tunnel.
    type Duty: Duty;
    /// How the data of two copies is compared.
    type Content: Content;

    /// The SELinux domain of the server, and a port to which the usual policy lets that domain connect. The tunnel's entrances have that
    /// port, so it must not be one on which servers usually listen.
    const ENTRANCE: (&str, u16);
    /// Commits wait for the standbys in the record.
    const IS_SYNCHRONOUS: bool;
    /// No copy is promoted without a record, so the only copy of a single node has to choose itself.
    const NEEDS_RECORD: bool;

    /// Reads the parameters, and locks the state until the driver is dropped.
    fn open(call: &Call) -> Result<Self, Failure>;

    fn call(&self) -> &Call;

    /// The place in which the shell keeps its connection to the cluster.
    fn connection(&mut self) -> &mut Option<Cluster>;

    /// The server's process, as the operation leaves it.
    fn server_process(&self) -> Option<Process>;

    /// Where the other copies reach the server on this node, if that is known. Every monitor asks, and so does a start, before it begins.
    fn endpoint(&mut self) -> Option<Endpoint>;

    /// Where the server of another node listens, if that is known. The driver connects only by what `ways::to` makes of this.
    fn direct_way(&mut self, node: &str) -> Option<Way>;

    /// Logs in to the server of another node as a replica would. The shell tries this by both ways, so it must send no readable secret.
    fn log_in(&mut self, _direct: &Way, _way: &Way) -> Result<(), String> {
        Ok(())
    }

    /// Prepares the login with which this copy would follow another. Returns `None` if the agent cannot make that login itself.
    fn login_trial(&mut self, direct: &Way, way: &Way) -> Option<Attempt<Refusal>>;

    /// Prepares a test of the server's configuration files, if the server has one that is harmless while it runs.
    fn configuration_trial(&mut self) -> Option<Attempt<String>> {
        None
    }

    fn validate(call: &Call) -> Result<(), Failure>;

    /// Starts the copy, and never as a primary.
    fn start(&mut self) -> Result<(), Failure>;

    /// Leaves no process. A stop that fails gets the node fenced, so this must also work where [`Self::open`] does not.
    fn stop(call: &Call) -> Result<(), Failure>;

    /// Looks at the server, takes the engine's steps for its role, and publishes its score and its report.
    fn monitor(&mut self) -> Result<OcfCode, Failure>;

    /// Lets the server take writes, after the engine's steps `before_promotion` have succeeded.
    fn promote(&mut self) -> Result<(), Failure>;

    /// Ends the writes, whatever the cluster answers.
    fn demote(&mut self) -> Result<(), Failure>;

    /// Does at once what the next monitor would do, so that neither commits nor a failover wait for that monitor.
    fn notify(&mut self) -> Result<(), String>;

    /// Takes over changed parameters, if that cannot wait for the next monitor.
    fn reload(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// Carries out an action with which the driver has started a [worker](super::worker), if this is one.
    fn work(_action: &str, _call: &Call) -> Option<Result<(), Failure>> {
        None
    }

    /// Whether the server runs as a primary, and only this agent can have made it one.
    fn is_promoted(&self) -> bool;

    /// Replaces the record that was read last. After success, a majority has stored the new one.
    fn store(cluster: &mut Cluster, call: &Call, record: &Record) -> Result<(), String> {
        cluster.swap_property(&format!("{}{RECORD}", call.id), &record.to_string())
    }

    /// Writes the record beside the data, so that it is lost or restored together with the data.
    fn remember(&mut self, record: &Record) -> Result<(), String>;

    /// Reads that record, as far as it still holds.
    fn remembered(&mut self) -> Result<Option<Record>, String>;

    /// Has the primary's commits wait for these replicas, by the server's own rule of acknowledgement.
    fn await_replicas(&mut self, replicas: &Nodes) -> Result<(), String>;

    /// Adds to a report what any report of this driver has, before the shell publishes it with this score.
    fn complete_report(
        &mut self,
        score: Score,
        report: &mut Report,
        hints: &mut Self::Hints,
    ) -> Result<Remarks, String>;
}

/// What the shell puts into words or into attributes when it publishes a report.
#[derive(Debug, Default)]
pub(crate) struct Remarks {
    /// What is not wrong, but worth knowing.
    pub(crate) notes: Vec<Advice>,
    /// The folders with data that was replaced. The greatest path is the newest.
    pub(crate) set_aside: Vec<PathBuf>,
    /// Why the newest of those copies could not follow the primary.
    pub(crate) divergence: Option<String>,
    /// The server takes the connections of readers.
    pub(crate) takes_readers: bool,
    /// The copy has every acknowledged commit, or had until a moment ago.
    pub(crate) is_current: bool,
}
