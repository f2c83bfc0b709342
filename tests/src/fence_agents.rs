//! Fence agents in the nodes of a lab: stand-ins, or those of Debian 13 with stand-ins for the services that they talk to.

#![allow(clippy::unwrap_used, clippy::missing_panics_doc)] // only tests call this

use crate::{hosts::put, run};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// The real agents that have a service here.
pub const REAL: [&str; 5] = [
    "fence_virt",
    "fence_virsh",
    "fence_redfish",
    "fence_pve",
    "fence_vmware_rest",
];

/// The command that gives a node the agents, until it boots again.
pub const INSTALL: &str = "/run/lab/fence/install";

/// Unpacks the packages without touching this machine's own lists, and makes a certificate.
const FETCH: &str = r#"set -e
/usr/bin/python3 -c 'import pexpect, pycurl, requests'
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=lab -keyout tls.key -out tls.crt
mkdir -p apt/lists/partial apt/parts
cd apt
: >status
echo 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main' >sources.list
apt() {
	apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts="$PWD/parts" -o Dir::Cache="$PWD" \
		-o Dir::State::Lists="$PWD/lists" -o Dir::State::status="$PWD/status" "$@"
}
apt update
apt download libc6 libnss3 libnspr4 fence-virt fence-agents-{common,virsh,redfish,pve,vmware-rest}
for package in *.deb; do dpkg-deb --extract "$package" ../debian; done
rm -r "$PWD""#;

/// The agents of one lab.
pub struct Agents {
    /// The folder that the nodes see at `/run/lab/fence`.
    dir: PathBuf,
}

impl Agents {
    /// Prepares the lab in this directory for agents.
    pub fn of(lab: &Path) -> Self {
        let dir = lab.join("shared/fence");
        fs::create_dir_all(dir.join("sbin")).unwrap();
        let agents = Self { dir };
        agents.write("install", include_str!("fence_agents/install.sh"));
        agents
    }

    /// Adds a program as the agent of this name.
    pub fn add(&self, name: &str, program: &str) {
        self.write(&format!("sbin/{name}"), program);
    }

    /// Adds the [`REAL`] agents.
    ///
    /// # Errors
    /// Their packages cannot be had, or this machine lacks what they need.
    pub fn add_real(&self) -> Result<(), String> {
        let mut fetch = Command::new("bash");
        fetch.args(["-c", FETCH]).current_dir(&self.dir);
        run(&mut fetch, Duration::from_secs(300)).output("getting Debian 13's fence agents")?;
        self.write("services.py", include_str!("fence_agents/services.py"));
        self.write("ssh", include_str!("fence_agents/ssh.sh"));
        for name in REAL {
            self.add(name, include_str!("fence_agents/wrapper.sh"));
        }
        Ok(())
    }

    /// Writes a file that the nodes see in `/run/lab/fence`.
    pub fn write(&self, name: &str, text: &str) {
        put(&self.dir.join(name), text.as_bytes(), 0o755);
    }

    /// Returns the orders that the agents have written down, such as `reboot beta`.
    pub fn orders(&self) -> Vec<String> {
        let text = fs::read_to_string(self.dir.join("orders")).unwrap_or_default();
        text.lines().map(|line| line.trim().to_owned()).collect()
    }
}

/// Returns a device. `parameters` are words of the form `NAME=VALUE`.
pub fn device(id: &str, agent: &str, parameters: &str) -> String {
    let pairs = parameters.split_whitespace().map(|pair| {
        let (name, value) = pair.split_once('=').unwrap();
        format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
    });
    format!(
        r#"<primitive id="{id}" class="stonith" type="{agent}"><instance_attributes id="{id}-parameters">{}</instance_attributes></primitive>"#,
        pairs.collect::<String>()
    )
}

/// Returns the devices with which one of the [`REAL`] agents fences these nodes, configured as is usual for it.
pub fn real_devices(agent: &str, nodes: &[&str]) -> String {
    let web = "ip=127.0.0.1 ipport=8443 ssl_insecure=1 username=root password=secret";
    let one = |parameters: &str| device(agent, agent, parameters);
    match agent {
        "fence_virt" => one("ipaddr=127.0.0.1 auth=none hash=none"),
        "fence_virsh" => one(
            "ip=127.0.0.1 username=root identity_file=/run/lab/fence/tls.key ssh_path=/run/lab/fence/ssh",
        ),
        "fence_redfish" => {
            let bmc = |node: &&str| {
                let own =
                    format!("{web} pcmk_host_list={node} systems_uri=/redfish/v1/Systems/{node}");
                device(&format!("bmc-{node}"), agent, &own)
            };
            nodes.iter().map(bmc).collect()
        }
        "fence_pve" => {
            let ids = nodes
                .iter()
                .zip(101..)
                .map(|(node, id)| format!("{node}:{id}"));
            one(&format!(
                "{web} pve_node_auto=1 pcmk_host_map={}",
                Vec::from_iter(ids).join(";")
            ))
        }
        _ => one(web),
    }
}
