//! One of the two clusters: the nodes of a lab, which run either Debian's Corosync and Pacemaker or ours.

use super::sequence::{FENCE_AGENT, Item};
use std::{
    fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    thread::sleep,
    time::{Duration, Instant},
};
use tests::{Ended, lab::Lab};

/// The lab's names for the nodes.
pub(crate) const NODES: [&str; 3] = ["alpha", "beta", "gamma"];
/// The agent. Each of its names has its own metadata.
const AGENT: &str = include_str!("told.sh");
const AGENTS: [(&str, &str); 2] = [
    ("Told", include_str!("Told.xml")),
    ("Older", include_str!("Older.xml")),
];
const SERVICE: &str = include_str!("peer.sh");
const FENCE: &str = include_str!("fence_lab.py");
/// The environment for Debian's programs. The lab's own `PATH` has our tools first.
const PEER_ENVIRONMENT: [&str; 4] = [
    "env",
    "-i",
    "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
    "LANG=C.UTF-8",
];
/// Time limit for starting a whole cluster on a busy machine.
const UP_LIMIT: Duration = Duration::from_secs(180);
/// Time limit for a node's daemons, or for the effects of a command.
const REST_LIMIT: Duration = Duration::from_secs(90);
/// Time limit for a command.
const COMMAND_LIMIT: Duration = Duration::from_secs(120);
/// Interval between two looks at a cluster that forms. Each look starts several tools.
const FORMING_POLL: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(100);
/// Prints the coordinator's state. (2.1.5's crmadmin may wait forever for a coordinator that is gone.)
const STATE: &str = r#"dc=$(timeout 4 crmadmin -D 2>&1 | sed -n 's/^Designated Controller is: *//p'); [ -n "$dc" ] && timeout 4 crmadmin -S ${dc%% *} 2>&1"#;
/// Exit code if the daemons of a node do not answer.
const NOBODY: i32 = 77;
/// Waits until the cluster is idle: for a while the coordinator has nothing to do, and there are only recurring agent calls, none
/// of which fails.
const REST: &str = r#"
dc=; seen=; quiet=0; nobody=0
while [ $quiet -lt 3 ]; do
	if [ -z "$dc" ]; then
		dc=$(timeout 4 crmadmin -D 2>&1 | sed -n 's/^Designated Controller is: *//p'); dc=${dc%% *}
		if [ -z "$dc" ]; then
			nobody=$((nobody + 1)); [ $nobody -gt 20 ] && exit 77
			sleep 0.2; continue
		fi
	fi
	state=$(timeout 4 crmadmin -S "$dc" 2>&1)
	# Another may coordinate by now.
	[[ $state == *S_IDLE* ]] || dc=
	now=$(cd /run/lab/told; ls --ignore='*.again' calls; cat failures 2>/dev/null)
	if [[ $state == *S_IDLE* && $now == "$seen" ]]; then quiet=$((quiet + 1)); else quiet=0; fi
	seen=$now
	[ $SECONDS -gt 100 ] && { echo "$state"; exit 1; }
	sleep 0.2
done
# Its errors are put last, because only what follows the summary is compared.
{ errors=$(crm_mon --one-shot --inactive --failcounts 2>&1 >&3); code=$?; } 3>&1
printf %s "$errors"; exit $code"#;

/// Which of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Debian's Pacemaker.
    Peer,
    Ours,
}

/// What a cluster is made of.
#[derive(Clone, Copy)]
pub(crate) struct Setup {
    /// The first so many of the lab's names.
    pub(crate) nodes: &'static [&'static str],
    /// Corosync's `token`, in milliseconds, if not its default.
    pub(crate) token_ms: Option<u64>,
    /// The size of each node's own disk, if it has one.
    pub(crate) disk_mib: Option<u32>,
    /// How many further machines the lab has. The first is for a client.
    pub(crate) guests: usize,
    pub(crate) remotes: usize,
}

impl Setup {
    pub(crate) const USUAL: Self = Self {
        nodes: &NODES,
        token_ms: None,
        disk_mib: None,
        guests: 0,
        remotes: 0,
    };
}

/// A running cluster. It ends with its lab.
pub(crate) struct Side {
    pub(crate) kind: Kind,
    setup: Setup,
    lab: Lab,
    /// The `<nodes>` of its configuration, and its own properties.
    nodes: String,
    properties: String,
}

impl Side {
    /// Boots a cluster in a folder, or uses the one that was kept there. Returns when all nodes are members.
    pub(crate) fn up(kind: Kind, program: &Path, dir: &Path, keep: bool) -> Result<Self, String> {
        Self::up_with(kind, program, dir, keep, Setup::USUAL)
    }

    /// The same for another cluster than the usual one.
    pub(crate) fn up_with(
        kind: Kind,
        program: &Path,
        dir: &Path,
        keep: bool,
        setup: Setup,
    ) -> Result<Self, String> {
        let mut side = Self::boot(kind, program, dir, keep, setup)?;
        side.install()
            .map_err(|e| format!("{}: {e}", dir.display()))?;
        let all = || {
            sleep(FORMING_POLL);
            side.everybody_is_there()
        };
        if !wait(UP_LIMIT, all) {
            return Err(format!(
                "its nodes did not become members; see {}",
                dir.display()
            ));
        }
        side.read_own()?;
        Ok(side)
    }

    /// Boots the lab. Those of the peer run nothing yet.
    pub(crate) fn boot(
        kind: Kind,
        program: &Path,
        dir: &Path,
        keep: bool,
        setup: Setup,
    ) -> Result<Self, String> {
        let lab = match keep {
            true => Lab::kept(program, dir),
            false => Lab::new(program, dir)?,
        };
        if !dir.join("lab.json").exists() {
            let nodes = format!("--nodes={}", setup.nodes.len());
            let disk = setup.disk_mib.map(|mib| format!("--disk-mib={mib}"));
            let guests = format!("--guests={}", setup.guests);
            let remotes = format!("--remotes={}", setup.remotes);
            let mut words = vec![nodes.as_str(), &guests];
            words.extend((setup.remotes > 0).then_some(remotes.as_str()));
            words.extend(disk.as_deref());
            words.extend((kind == Kind::Peer).then_some("--bare"));
            lab.up(&words, UP_LIMIT)?;
        }
        Ok(Self {
            kind,
            setup,
            lab,
            nodes: String::new(),
            properties: String::new(),
        })
    }

    /// Adds an agent of the provider `beside` to running nodes, and to `/run/lab/told`.
    pub(crate) fn add_agent(&self, name: &str, text: &str) -> Result<(), String> {
        let files = [self.agents_dir(), self.exchange_dir()].map(|dir| dir.join(name));
        for file in files {
            program(&file, text).map_err(|e| format!("{}: {e}", file.display()))?;
        }
        // The peer's nodes copy their agents when they boot.
        let copy = format!("cp /run/lab/told/{name} /run/peer/with/usr/lib/ocf/resource.d/beside/");
        for node in self.setup.nodes.iter().filter(|_| self.kind == Kind::Peer) {
            self.run(node, &copy);
        }
        Ok(())
    }

    /// Lets the nodes of a lab that runs nothing yet run this script.
    pub(crate) fn serve(&self, script: &str) -> Result<(), String> {
        let written = program(&self.dir().join("shared/peer/service"), script);
        let begun = written.and_then(|()| {
            self.setup
                .nodes
                .iter()
                .try_for_each(|n| self.begin_service(n))
        });
        begun.map_err(|e| format!("{}: {e}", self.dir().display()))
    }

    fn agents_dir(&self) -> PathBuf {
        self.dir().join(match self.kind {
            Kind::Ours => "shared/agents/beside",
            Kind::Peer => "shared/peer/add/usr/lib/ocf/resource.d/beside",
        })
    }

    pub(crate) fn nodes(&self) -> &'static [&'static str] {
        self.setup.nodes
    }

    /// The lab's directory.
    pub(crate) fn dir(&self) -> &Path {
        self.lab.dir()
    }

    /// The folder that both see at `/run/lab/told`.
    pub(crate) fn exchange_dir(&self) -> PathBuf {
        self.dir().join("shared/told")
    }

    /// The folder that a node sees at `/run`.
    pub(crate) fn run_of(&self, node: &str) -> PathBuf {
        self.dir().join("nodes").join(node).join("run")
    }

    /// The lab's log of power switches and lives.
    pub(crate) fn events(&self) -> PathBuf {
        self.dir().join("events.jsonl")
    }

    fn install(&self) -> io::Result<()> {
        let shared = self.dir().join("shared");
        for folder in ["calls", "tell"] {
            fs::create_dir_all(self.exchange_dir().join(folder))?;
        }
        let agents = self.agents_dir();
        for (name, data) in AGENTS {
            program(&agents.join(name), AGENT)?;
            fs::write(self.exchange_dir().join(format!("{name}.xml")), data)?;
        }
        if self.kind == Kind::Ours {
            return Ok(());
        }
        let peer = shared.join("peer");
        program(&peer.join("add/usr/sbin/fence_lab"), FENCE)?;
        program(&peer.join("service"), SERVICE)?;
        fs::write(peer.join("corosync.conf"), corosync(self.setup))?;
        fs::write(peer.join("cib.xml"), FIRST_CIB)?;
        self.setup
            .nodes
            .iter()
            .try_for_each(|node| self.begin_service(node))
    }

    /// Lets the node's first process start the daemons, and restart them if they fail.
    fn begin_service(&self, node: &str) -> io::Result<()> {
        let service = match self.kind {
            Kind::Peer => "/run/lab/peer/service\n",
            Kind::Ours => "/run/lab/bin/systole\nsupervise\n",
        };
        let file = self.dir().join("nodes").join(node).join("etc/service");
        let whole = file.with_extension("new");
        fs::write(&whole, service)?;
        fs::rename(whole, file)
    }

    fn read_own(&mut self) -> Result<(), String> {
        let said = self.run(NODES[0], "cibadmin --query --scope configuration");
        let between = |from: &str, to: &str| {
            let start = said.text.find(from)?;
            let end = said.text.get(start..)?.find(to)? + start + to.len();
            said.text.get(start..end).map(str::to_owned)
        };
        let nodes = between("<nodes>", "</nodes>");
        self.nodes = nodes.ok_or_else(|| format!("no nodes in: {}", said.text))?;
        let own = [
            "have-watchdog",
            "dc-version",
            "cluster-infrastructure",
            "cluster-name",
        ];
        let is_own = |l: &&str| own.iter().any(|n| l.contains(&format!("name=\"{n}\"")));
        self.properties = said.text.lines().filter(is_own).collect();
        Ok(())
    }

    /// Runs a shell line in a node.
    pub(crate) fn run(&self, node: &str, line: &str) -> Ended {
        let mut words = vec![node];
        if self.kind == Kind::Peer {
            words.extend(PEER_ENVIRONMENT);
        }
        words.extend(["bash", "-c", line]);
        self.lab.run("exec", &words, COMMAND_LIMIT)
    }

    /// Runs a command of the lab.
    pub(crate) fn lab(&self, words: &[&str]) -> Result<(), String> {
        let (verb, rest) = words.split_first().ok_or("no words")?;
        let ended = self.lab.run(verb, rest, COMMAND_LIMIT);
        ended.output(&format!("lab {}", words.join(" "))).map(drop)
    }

    /// Stops a node's daemons cleanly, or starts them.
    pub(crate) fn service(&self, node: &str, start: bool) -> Result<(), String> {
        if start {
            let begun = self.begin_service(node);
            return begun.map_err(|e| format!("start the daemons of {node}: {e}"));
        }
        self.run(node, self.stop_command());
        if wait(REST_LIMIT, || self.has_stopped(node)) {
            Ok(())
        } else {
            Err(format!("the daemons of {node} did not end"))
        }
    }

    /// The shell line that tells a node's daemons to stop cleanly.
    pub(crate) fn stop_command(&self) -> &'static str {
        match self.kind {
            Kind::Peer => "kill $(cat /run/peer/pid)",
            Kind::Ours => "kill $(cat /run/systole/supervise.lock)",
        }
    }

    /// Whether a node's daemons have stopped cleanly.
    pub(crate) fn has_stopped(&self, node: &str) -> bool {
        !self
            .dir()
            .join("nodes")
            .join(node)
            .join("etc/service")
            .exists()
    }

    /// Loads a whole configuration in a single change.
    pub(crate) fn load(&self, items: &[Item]) -> Result<(), String> {
        let section = |name: &str| -> String {
            let items = items.iter().filter(|i| i.section == name);
            items.map(|i| self.translated(&i.xml)).collect()
        };
        let properties = section("crm_config");
        let fencing = properties.contains("stonith-enabled");
        let fencing = if fencing { "" } else { NO_FENCING };
        let xml = format!(
            "<configuration><crm_config><cluster_property_set id=\"cib-bootstrap-options\">{}{ALWAYS}{fencing}</cluster_property_set>{properties}</crm_config>{}<resources>{}</resources><constraints>{}</constraints><op_defaults>{}</op_defaults><rsc_defaults>{}</rsc_defaults></configuration>",
            self.properties,
            self.nodes_with(&section("node"))?,
            section("resources"),
            section("constraints"),
            section("op_defaults"),
            section("rsc_defaults"),
        );
        match self.cibadmin("--replace --scope configuration", &xml)? {
            0 => Ok(()),
            code => Err(format!("cibadmin failed with exit code {code} for {xml}")),
        }
    }

    /// The section `nodes` with these sets in every entry. `NODE` in them stands for its name.
    fn nodes_with(&self, sets: &str) -> Result<String, String> {
        if sets.is_empty() {
            return Ok(self.nodes.clone());
        }
        let parse = |xml: &str| cib::Element::parse(xml).map_err(|e| format!("{xml}: {e}"));
        let mut nodes = parse(&self.nodes)?;
        for node in nodes.children_mut() {
            let sets = sets.replace("NODE", node.attr("uname").unwrap_or_default());
            let sets = parse(&format!("<node>{sets}</node>"))?;
            sets.children().for_each(|set| node.push(set.clone()));
        }
        Ok(nodes.to_xml())
    }

    /// Changes the configuration and returns the exit code.
    pub(crate) fn cibadmin(&self, what: &str, xml: &str) -> Result<i32, String> {
        let file = self.exchange_dir().join("new.xml");
        fs::write(&file, xml).map_err(|e| format!("{}: {e}", file.display()))?;
        let line = format!("cibadmin {what} --xml-file /run/lab/told/new.xml");
        Ok(self.run(self.living(), &line).exit_code())
    }

    /// Inserts this side's name of the fence agent.
    pub(crate) fn translated(&self, xml: &str) -> String {
        let name = match self.kind {
            Kind::Peer => "fence_lab",
            Kind::Ours => "lab",
        };
        xml.replace(FENCE_AGENT, name)
    }

    /// Returns the first node whose daemons answer.
    pub(crate) fn living(&self) -> &'static str {
        let answers = |node: &&&str| self.run(node, "timeout 4 crmadmin -D").code == Some(0);
        self.setup.nodes.iter().find(answers).unwrap_or(&NODES[0])
    }

    /// Returns whether all nodes are members and the cluster is idle.
    pub(crate) fn everybody_is_there(&self) -> bool {
        let said = self.run(NODES[0], &format!("{STATE}; crm_mon -1"));
        said.text.contains("S_IDLE") && are_online(&said.text, self.setup.nodes)
    }

    /// Waits until the cluster is idle, and returns the output of `crm_mon`.
    pub(crate) fn rest(&self) -> Result<String, String> {
        for node in self.setup.nodes {
            let said = self.run(node, REST);
            match said.exit_code() {
                0 => return Ok(said.text),
                NOBODY => {}
                _ => {
                    return Err(format!(
                        "the cluster did not become idle: {}",
                        said.text.trim()
                    ));
                }
            }
        }
        Err("no node answers".into())
    }
}

/// Whether the output of `crm_mon` lists all of these nodes as online.
pub(crate) fn are_online(status: &str, nodes: &[&str]) -> bool {
    let online = status
        .lines()
        .find(|line| line.contains("Online: ["))
        .unwrap_or_default();
    nodes
        .iter()
        .all(|node| online.split(' ').any(|word| word == *node))
}

fn program(file: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(file, text)?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o755))
}

/// Polls until the condition is true.
pub(crate) fn wait(limit: Duration, mut so: impl FnMut() -> bool) -> bool {
    let until = Instant::now() + limit;
    loop {
        if so() {
            return true;
        }
        if Instant::now() > until {
            return false;
        }
        sleep(POLL);
    }
}

/// A property for all sequences. On a busy machine the cluster would otherwise delay calls.
const ALWAYS: &str =
    r#"<nvpair id="cib-bootstrap-options-load-threshold" name="load-threshold" value="10000%"/>"#;
const NO_FENCING: &str =
    r#"<nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/>"#;

/// The initial configuration for Debian's side, with which the first coordinator does not wait long for others.
const FIRST_CIB: &str = r#"<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9"><configuration><crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="cib-bootstrap-options-dc-deadtime" name="dc-deadtime" value="3s"/><nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/><nvpair id="cib-bootstrap-options-load-threshold" name="load-threshold" value="10000%"/></cluster_property_set></crm_config><nodes/><resources/><constraints/></configuration><status/></cib>
"#;

fn corosync(setup: Setup) -> String {
    // Without the coefficient, the third node would lengthen the time-out.
    let token = setup
        .token_ms
        .map(|ms| format!(" token: {ms}\n token_coefficient: 0\n"));
    let token = token.unwrap_or_default();
    let two_node = u8::from(setup.nodes.len() == 2);
    let nodes = (1..).zip(setup.nodes).map(|(number, node)| {
        format!(
            " node {{\n  ring0_addr: 192.0.2.{number}\n  name: {node}\n  nodeid: {number}\n }}\n"
        )
    });
    format!(
        "totem {{\n version: 2\n cluster_name: lab\n transport: knet\n crypto_cipher: none\n crypto_hash: none\n{token}}}\n\
         logging {{\n to_syslog: no\n to_stderr: no\n to_logfile: yes\n logfile: /var/log/corosync/corosync.log\n timestamp: hires\n}}\n\
         quorum {{\n provider: corosync_votequorum\n two_node: {two_node}\n}}\nnodelist {{\n{}}}\n",
        nodes.collect::<String>()
    )
}
