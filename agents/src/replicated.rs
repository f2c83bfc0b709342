//! The shell of the agents for replicated data. The crate `replication` decides, a `Driver` knows one kind of server, and this module
//! does what is the same for all of them: the OCF actions, the cluster's record, scores and reports, and the processes in the background.

pub(crate) mod comparison;
mod driver;
mod folder;
pub(crate) mod guard;
mod readers;
pub(crate) mod relay;
mod resident;
mod shell;
pub(crate) mod silence;
pub(crate) mod stall;
mod stand_in;
pub mod trial;
mod tunnel;
pub(crate) mod ways;
pub(crate) mod worker;

pub(crate) use self::{
    driver::{Driver, Remarks},
    shell::{Shell, joined, remedy_for, told_lag, wall_ms, withdraw},
};
use crate::{
    call::{Call, Failure},
    cluster, scratch,
};
use cib::Element;
use ocf_runner::OcfCode;
use process::remains::Process;
use replication::{Record, Score};

pub use replication::{readers::ATTRIBUTE as READABLE, record::PROPERTY as RECORD};

/// The parameter that has the agent keep the node attribute [`READABLE`].
pub const READERS: &str = "readers";

/// Returns the `<cluster_property_set>` that makes the data on a node the only current copy of a primitive's data. All other copies are
/// then set aside and replaced. `present` is the value of the property, if it exists.
#[must_use]
pub fn choice(primitive: &str, node: &str, present: Option<&str>, now_s: i64) -> Element {
    let present = present.and_then(|text| text.parse().ok());
    let record = Record::chosen(node, present.as_ref(), now_s.unsigned_abs());
    cluster::property_set(&format!("{primitive}{RECORD}"), &record.to_string())
}

/// Returns the nodes of the current copies according to the value of the property, the primary first.
#[must_use]
pub fn current_copies(record: &str) -> Vec<String> {
    let record = record.parse::<Record>();
    record.iter().flat_map(Record::copies).cloned().collect()
}

/// Carries out one action of a driver's agent.
pub(crate) fn run<D: Driver>(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    if [
        "start",
        "monitor",
        "promote",
        "demote",
        "notify",
        "reload-agent",
    ]
    .contains(&action)
    {
        resident::kill_if_suspended::<D>(call);
    }
    let done = match action {
        "monitor" => return resident::monitor::<D>(call, monitor::<D>),
        "start" => operate(call, |it: &mut D| {
            // A copy whose server answers can then also be reached through the tunnel.
            ways::open_exit(it);
            it.start()
        }),
        "stop" => stop::<D>(call),
        "promote" => operate(call, promote::<D>),
        "demote" => operate(call, D::demote),
        // A monitor finds whatever goes wrong in these two.
        "notify" => operate(call, |it: &mut D| {
            log(it.notify());
            Ok(())
        }),
        "reload-agent" => operate(call, |it: &mut D| {
            log(it.reload());
            Ok(())
        }),
        "validate-all" => call
            .time(crate::hang::TIMEOUT)
            .and_then(|_| ways::validate(call))
            .and_then(|()| D::validate(call)),
        folder::SERVE => resident::serve::<D>(call, monitor::<D>),
        folder::KEEP => resident::keep::<D>(call),
        folder::RELAY => relay::serve::<D>(call),
        trial::ACTION => trial::run::<D>(call),
        comparison::COMPARE => comparison::compare::<D>(call),
        comparison::ANSWER => comparison::answer::<D>(call),
        _ => D::work(action, call).unwrap_or_else(|| {
            let text = format!("there is no action '{action}'");
            Err(Failure::new(OcfCode::ErrUnimplemented, text))
        }),
    };
    done.map(|()| OcfCode::Success)
}

/// Does some work on the copy while nothing else does.
fn operate<D: Driver, T>(
    call: &Call,
    work: impl FnOnce(&mut D) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut driver = D::open(call)?;
    let result = work(&mut driver);
    name_server(call, driver.server_process());
    result
}

fn monitor<D: Driver>(call: &Call) -> Result<OcfCode, Failure> {
    let look = |driver: &mut D| {
        if !call.is_recurring() {
            // A clean-up ends with a probe.
            comparison::note_cleanup::<D>(call);
            trial::forget::<D>(call);
        }
        let code = driver.monitor()?;
        match code {
            OcfCode::NotRunning if call.is_recurring() => {}
            OcfCode::NotRunning => relay::end::<D>(call),
            _ => {
                ways::open_exit(driver);
                if call.is_recurring() {
                    log(ways::try_all(driver).and_then(|()| comparison::tend(driver)));
                }
            }
        }
        Ok(code)
    };
    match operate(call, look) {
        // A node that lacks the server's programs has no copy.
        Err(failure) if failure.code == OcfCode::ErrInstalled && !call.is_recurring() => {
            Ok(OcfCode::NotRunning)
        }
        result => result,
    }
}

fn stop<D: Driver>(call: &Call) -> Result<(), Failure> {
    resident::end::<D>(call);
    comparison::note_stop::<D>(call);
    D::stop(call)?;
    relay::end::<D>(call);
    name_server(call, None);
    Ok(())
}

fn promote<D: Driver>(driver: &mut D) -> Result<(), Failure> {
    if driver.is_on_remote_node()? {
        let me = driver.me()?;
        driver
            .cluster()?
            .set_score(&me, Some(&Score::Never.to_string()))?;
        return Err(format!("{me} is a remote node, which cannot record a promotion").into());
    }
    comparison::cancel::<D>(driver.call());
    driver.promote()?;
    comparison::forget::<D>(driver.call());
    Ok(())
}

/// Has the daemon run the monitor as soon as the server ends, and keeps the resident process for as long as the server runs.
fn name_server(call: &Call, server: Option<Process>) {
    if named_server(call) != server {
        log(scratch::write(
            &Process::file_for(&call.scratch_dir, &call.id),
            &server,
        ));
    }
}

fn named_server(call: &Call) -> Option<Process> {
    scratch::read(&Process::file_for(&call.scratch_dir, &call.id))
}

/// Logs an error that does not change the result of an operation.
pub(crate) fn log(result: Result<(), String>) {
    result.unwrap_or_else(|text| eprintln!("{text}"));
}

#[cfg(test)]
pub(crate) mod tests {
    use replication::{Nodes, Record};

    pub(crate) fn nodes(names: &str) -> Nodes {
        names.split_whitespace().map(str::to_owned).collect()
    }

    pub(crate) fn record() -> Record {
        "primary=a standbys=b,c lineage=50 timeline=2 serial=9 position=1000 system=77 port=5432"
            .parse()
            .unwrap()
    }
}
