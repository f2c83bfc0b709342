//! `systole fence setup`: creates a fence device that fits the machines, checks it from every node, and lists what is still
//! missing.

mod device;
pub(super) mod gaps;
mod login;
mod machines;
mod sbd_disks;
mod sbd_node;
mod undo;
mod without_quorum;

use super::{check, evaluation};
use crate::{report::Report, stash::Stash};
use clap::Args;
use client::{
    Failure, exit,
    fencing::Fencing,
    source::{Source, of_daemon},
    values,
};
use device::{Form, Parameters};
use login::{Login, Password};
use proto::fencing::{CheckRequest, KeepRequest, Machine};
use protocol::{request::Request, view::MemberView};
use sbd_node::SbdNode;
use scheduler::view::View;
use serde_json::json;
use std::time::Duration;
use transport::config::{self, Config};
use undo::Earlier;
use without_quorum::Correction;

/// The time limit for the new device to start on some node.
const START_LIMIT: Duration = Duration::from_secs(60);

/// Create a fence device that fits these machines, test it, and list what is still unsafe.
///
/// Without TYPE this shows what the machines are and which type fits. The password is asked for, or read from standard input.
/// It is never stored in the configuration, but in a file on every node that only root can read. Running the command again
/// changes the device; without options it gives nodes that have joined since the files they need. Without a quorum, only the
/// credentials of a device can be corrected, and only on this node.
#[derive(Debug, Args)]
pub(super) struct Setup {
    /// The type of the device: ipmi, hetzner-cloud, hetzner-robot, ssh, sbd, fence_scsi, fence_apc, …
    #[arg(value_name = "TYPE")]
    kind: Option<String>,
    /// A parameter of the device. Can be repeated. A file named by a parameter `…_file` is copied to every node.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = values::parameter)]
    option: Vec<(String, String)>,
    /// The name of each node on the device, such as the address of its BMC or its server number: 'alpha:1;beta:2'.
    #[arg(long, value_name = "NODE:NAME;…")]
    map: Option<String>,
    /// The name of the device in the configuration [default: its type].
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// If the device cannot tell whether a node is off, consider the node off once the device has accepted the command.
    #[arg(long)]
    trusted: bool,
    /// Ask for the password although the device has one: it was mistyped, or has changed.
    #[arg(long)]
    new_password: bool,
    /// Time limit of the device for one node (10s, 1min).
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = values::time_ms)]
    timeout: u64,
    /// Keep a change of an existing device even if the device then fails its check.
    #[arg(long)]
    no_undo: bool,
    /// Print one JSON object, for programs.
    #[arg(long)]
    pub(super) json: bool,
}

impl Setup {
    pub(super) fn run(&self, output: &mut Report) -> Result<u8, Failure> {
        output.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let mut live = source.live()?.view().map_err(of_daemon)?;
        let nodes: Vec<String> = check::may_be_fenced(&live.members, &source.document()?)
            .map(str::to_owned)
            .collect();
        let mut fencing = Fencing::connect().map_err(of_daemon)?;
        let mut surveyed = nodes.clone();
        if !live.quorate && self.kind.is_some() {
            // This is an outage, in which nobody should wait for a node that hangs.
            surveyed.retain(|node| {
                live.members
                    .iter()
                    .any(|m| *m.node == **node && m.is_here())
            });
        }
        let machines = fencing.survey(surveyed).map_err(of_daemon)?;
        let Some(typed) = &self.kind else {
            let lines = machines::lines(&machines);
            lines.iter().for_each(|line| output.line(line));
            output.set("advice", json!(lines));
            return Ok(exit::OK);
        };
        let kind = if typed == "sbd" { "fence_sbd" } else { typed };
        let form = Form::of(kind)?;
        let id = match (&self.name, live.quorate) {
            (None, false) => without_quorum::device_of(&source.document()?, kind, self.id(kind))?,
            _ => self.id(kind),
        };
        let revealed = Stash::of(&mut source).revealed(&source.document()?);
        let present = device::present(&revealed, &id);
        let mut given = present.clone();
        if self.new_password {
            given.retain(|name, _| !device::holds_secret(name));
        }
        self.complete(&form, &machines, &nodes, &mut given)?;
        let limit = Duration::from_millis(self.timeout);
        let plan = |parameter| SbdNode::plan(parameter, &present, &mut given, limit);
        let sbd = sbd::settings::disks_parameter(kind).map(plan).transpose()?;
        let document = source.document()?;
        let present_kind = document.find_id(&id).and_then(|device| device.attr("type"));
        let login = Login {
            form: &form,
            id: &id,
            exists: present_kind.is_some(),
            timeout_ms: (!self.no_undo).then_some(self.timeout),
        };
        let password = login.settle(&present, &mut given, output)?;
        let is_named = self.name.is_some() || id != self.id(kind);
        let name = is_named.then(|| format!(" --name {id}"));
        let again = format!("systole fence setup {typed}{}", name.unwrap_or_default());
        let is_new = given != present || password.is_some();
        let is_correction =
            present_kind == Some(kind) && without_quorum::is_possible(&present, &given);
        let corrects_here = !live.quorate && is_new && is_correction;
        if corrects_here {
            let mut keeper = Keeper::new(&mut fencing, &live.members, &[], &id, output);
            let mut corrected = given.clone();
            keeper.store(&mut corrected, password.as_ref())?;
            let secrets = keeper.replaced;
            form.check(&corrected)?;
            let mut correction = Correction {
                fencing: &mut fencing,
                id: &id,
            };
            correction.make(&present, &corrected)?;
            if !self.no_undo {
                let checked = correction.undo_if_useless(&nodes, self.timeout, secrets);
                checked.inspect_err(|_| output.set("undone", json!(true)))?;
            }
            output.set("changed", json!(true));
            output.set("device", json!(id));
            output.line(&format!(
                "There is no quorum, so only {} has the new credentials of {id}. Waiting for a quorum to store them.",
                live.node
            ));
            live = without_quorum::wait_for_quorum(&mut source)?.ok_or_else(|| {
                let text = format!(
                    "there is still no quorum. This node uses the new credentials until its fencing daemon restarts. Once \
                     there is a quorum, run this on {} with the same options: {again}",
                    live.node
                );
                Failure::new(exit::QUORUM, text)
            })?;
        } else if !live.quorate && is_new {
            output.line(
                "Without a quorum, only the credentials of an existing device can be changed.",
            );
        }
        let members = &live.members;
        // The disks of SBD are set up node by node, so its check may rightly fail in between.
        let may_undo = is_new && sbd.is_none() && !self.no_undo && !corrects_here;
        let earlier = match source.document()?.find_id(&id).filter(|_| may_undo) {
            Some(device) => Some(Earlier::of(
                device,
                &self.evaluate(&mut source, &mut fencing)?,
            )),
            None => None,
        };
        let mut keeper = Keeper::new(&mut fencing, members, &nodes, &id, output);
        keeper.store(&mut given, password.as_ref())?;
        let (mut has_changed, secrets) = (keeper.has_changed || corrects_here, keeper.replaced);
        form.check(&given)?;
        if let Some(sbd) = &sbd {
            has_changed |= sbd.carry_out(output)?;
        }
        has_changed |= device::write(&mut source, &form, &id, &given, self.trusted)?;
        output.set("changed", json!(has_changed));
        output.set("device", json!(id));
        let state = if has_changed {
            "now in the configuration"
        } else {
            "unchanged"
        };
        output.line(&format!(
            "The device {id} is {state}. Checking it from every node for every other node.\n"
        ));
        forget_failures(&mut source, &id)?;
        if let Some(sbd) = &sbd {
            sbd.wait_until_known(&mut source, &id)?;
        }
        let report = self.evaluate(&mut source, &mut fencing)?;
        check::lines(&report)
            .iter()
            .for_each(|line| output.line(line));
        output.set("check", json!(report));
        if let Some(earlier) = earlier {
            earlier.restore_if_better(&report, secrets, &mut source, &mut fencing, output)?;
        }
        let mut gaps = sbd.map(|sbd| sbd.gaps(&nodes, &again)).unwrap_or_default();
        let is_complete = report.ok && gaps.is_empty();
        let has_old_password = password.is_none() && given.keys().any(|n| device::holds_secret(n));
        if has_old_password && undo::targets(&id, &report).is_empty() {
            output.line(&format!(
                "\nThe stored password was used. To give another: {again} --new-password"
            ));
        }
        gaps.extend(gaps::find(&mut source, &report, members, &id)?);
        gaps::lines(&gaps).iter().for_each(|line| output.line(line));
        output.set("gaps", json!(gaps));
        if is_complete {
            return Ok(exit::OK);
        }
        output.set(
            "error",
            json!("fencing is not complete: see 'check' and 'gaps'"),
        );
        Ok(exit::ERROR)
    }

    /// Checks the devices from every node.
    fn evaluate(
        &self,
        source: &mut Source,
        fencing: &mut Fencing,
    ) -> Result<evaluation::Report, Failure> {
        // If it does not start, the check below reports that.
        let _ = source
            .live()?
            .request(&Request::WaitIdle, Some(START_LIMIT));
        let live = source.live()?.view().map_err(of_daemon)?;
        let nodes: Vec<String> = check::may_be_fenced(&live.members, &source.document()?)
            .map(str::to_owned)
            .collect();
        let request = CheckRequest {
            targets: nodes.clone(),
            timeout_ms: self.timeout,
            everywhere: true,
        };
        let looks = fencing.check(request).map_err(of_daemon)?;
        Ok(evaluation::evaluate(
            &looks,
            &live,
            &source.document()?,
            &nodes,
        ))
    }

    fn id(&self, kind: &str) -> String {
        let usual = || kind.replace('/', "-");
        self.name.clone().unwrap_or_else(usual)
    }

    /// Completes the parameters: those from the command line, and those that can be found out without asking.
    fn complete(
        &self,
        form: &Form,
        machines: &[Machine],
        nodes: &[String],
        given: &mut Parameters,
    ) -> Result<(), Failure> {
        let mut options = self.option.iter();
        let plain = options.find(|(name, _)| device::SECRETS.contains(&name.as_str()));
        if let Some((name, _)) = plain
            && form.secret(&Parameters::new()).is_some()
        {
            return Err(Failure::usage(format!(
                "leave out {name}: it is asked for, or read from standard input, and never stored in the configuration"
            )));
        }
        given.extend(self.option.iter().cloned());
        if let Some(map) = &self.map {
            given.insert(device::MAP.to_owned(), map.clone());
        }
        let known = given.contains_key(device::MAP) || device::names_a_node(given);
        if !known && form.is_for_every_node() {
            let check = cib::options::fencing::HOST_CHECK.name.to_owned();
            given.entry(check).or_insert_with(|| "none".to_owned());
        }
        if !known && !form.map.is_empty() {
            let map = match form.is_controller {
                true => machines::controllers(machines, nodes),
                false => None,
            };
            let map = map.ok_or_else(|| {
                let example = nodes.iter().map(|node| format!("{node}:…"));
                let example: Vec<String> = example.collect();
                Failure::usage(format!(
                    "give {} for each node: --map '{}'",
                    form.map,
                    example.join(";")
                ))
            })?;
            given.insert(device::MAP.to_owned(), map);
        }
        device::refuse_strangers(given, nodes)
    }
}

/// Has a device that has failed started again: a new password in its file is no change that the cluster sees.
fn forget_failures(source: &mut Source, id: &str) -> Result<(), Failure> {
    let view = View::of(&source.document()?, client::time::now_s());
    let mut failed = view
        .failures
        .iter()
        .filter_map(|f| view.resources.get(f.resource));
    if failed.any(|device| device.name == id) {
        let request = Request::Cleanup {
            resource: Some(id.to_owned()),
            node: None,
            failed_only: true,
        };
        // If that fails, the device still fences, and the status names the failure.
        let _ = source.live()?.request(&request, Some(START_LIMIT));
    }
    Ok(())
}

/// Copies secrets to this node and the others in `nodes`.
struct Keeper<'a> {
    fencing: &'a mut Fencing,
    members: &'a [MemberView],
    nodes: &'a [String],
    id: &'a str,
    output: &'a mut Report,
    /// A secret differs from the one that this node had.
    has_changed: bool,
    /// The requests that would bring the earlier secrets back.
    replaced: Vec<KeepRequest>,
}

impl<'a> Keeper<'a> {
    fn new(
        fencing: &'a mut Fencing,
        members: &'a [MemberView],
        nodes: &'a [String],
        id: &'a str,
        output: &'a mut Report,
    ) -> Self {
        Self {
            fencing,
            members,
            nodes,
            id,
            output,
            has_changed: false,
            replaced: Vec::new(),
        }
    }

    /// Copies the files named in parameters to every node, readable only by root.
    fn files(&mut self, given: &mut Parameters) -> Result<(), Failure> {
        for (name, value) in given.iter_mut() {
            let script = value.strip_prefix(device::PRINT);
            let script = script.filter(|_| name.ends_with(device::SCRIPT));
            // A file that the agent writes its debug output to is no secret.
            let is_file = name.ends_with(device::FILE) && !name.starts_with("debug");
            let path = match script {
                Some(path) => path,
                None if is_file => value.as_str(),
                None => continue,
            };
            let content = cib::store::read_bytes(path).map_err(|error| {
                let why = match error.kind() {
                    std::io::ErrorKind::FileTooLarge => error.to_string(),
                    _ => "run this on a node that has it".to_owned(),
                };
                Failure::new(
                    exit::NO_INPUT,
                    format!("{name}: cannot read the file {path}: {why}"),
                )
            })?;
            let what = name.trim_end_matches(device::FILE);
            let what = what.trim_end_matches(device::SCRIPT).to_owned();
            let print = if script.is_some() { device::PRINT } else { "" };
            *value = format!("{print}{}", self.keep(&what, &content)?);
        }
        Ok(())
    }

    /// Stores those files and a new password, and names them in the parameters.
    fn store(
        &mut self,
        given: &mut Parameters,
        password: Option<&Password>,
    ) -> Result<(), Failure> {
        self.files(given)?;
        if let Some(Password { secret, text }) = password {
            let path = self.keep(secret.what, format!("{text}\n").as_bytes())?;
            given.insert(secret.parameter.clone(), format!("{}{path}", secret.before));
        }
        Ok(())
    }

    /// Stores a secret on all nodes. Returns its path, which is the same on each of them.
    fn keep(&mut self, what: &str, content: &[u8]) -> Result<String, Failure> {
        let name = format!("{}.{what}", self.id);
        let config = Config::load(&config::path(None)).ok();
        let before =
            config.and_then(|config| std::fs::read(config.paths.secrets_dir().join(&name)).ok());
        self.has_changed |= before.as_deref() != Some(content);
        let request = |secret| KeepRequest {
            name: name.clone(),
            secret,
            nodes: self.nodes.to_vec(),
            remove: false,
        };
        self.replaced.extend(before.map(request));
        let kept = self.fencing.keep(request(content.to_vec()));
        let kept = kept.map_err(of_daemon)?;
        self.output.set("changed", json!(self.has_changed));
        let is_here = |node: &str| self.members.iter().any(|m| &*m.node == node && m.is_here());
        for file in kept.iter().filter(|file| !file.problem.is_empty()) {
            let text = format!("cannot store the {what} on {}: {}", file.node, file.problem);
            if is_here(&file.node) {
                return Err(Failure::new(exit::ERROR, text));
            }
            self.output.line(&format!(
                "{text}. Once the node is back, run this again without options."
            ));
        }
        let mut paths: Vec<&String> = kept.iter().map(|file| &file.path).collect();
        paths.retain(|path| !path.is_empty());
        paths.dedup();
        match paths.as_slice() {
            [path] => Ok((*path).clone()),
            _ => Err(Failure::new(
                exit::CONFIG,
                "the nodes use different directories for their identity (identity_dir), but a device needs the same path on all: \
                 put the password into a file yourself, and give its path",
            )),
        }
    }
}
