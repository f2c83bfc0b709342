//! The fencing hardware of a lab. Nodes can have management controllers: OpenIPMI's simulator speaks IPMI on the lab's first
//! network and controls the lab's own power switch.

use crate::{
    error::{LabError, While, said},
    hetzner,
    layout::{Layout, Power, Spec},
    network,
    wire::{self, Ask},
};
use cib::Element;
use std::{
    fs,
    net::Ipv4Addr,
    process::{Child, Command, Stdio},
    time::Duration,
};

/// The simulator (Debian package openipmi).
const SIMULATOR: &str = "/usr/bin/ipmi_sim";
/// Time limit for a node to lose its power or to boot.
const SWITCH_LIMIT: Duration = Duration::from_secs(20);
/// User name and password of the controllers.
const USER: [&str; 2] = ["admin", "open-sesame"];

const EMULATION: &str = "mc_setbmc 0x20\n\
    mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\n\
    sel_enable 0x20 1000 0x0a\n\
    mc_enable 0x20\n";

impl Power {
    /// Whether each node has a management controller.
    pub(crate) fn is_ipmi(self) -> bool {
        matches!(self, Self::Ipmi | Self::FenceIpmilan | Self::ExternalIpmi)
    }

    /// Whether each node runs the simulated web service of a provider.
    pub(crate) fn is_rented(self) -> bool {
        matches!(self, Self::HetznerCloud | Self::HetznerRobot)
    }

    /// Returns the machine description that the fencing daemon sees on a node, or `None` for the host's own.
    pub(crate) fn machine(self, spec: &Spec, node: &str) -> Result<Option<String>, LabError> {
        Ok(match self {
            Self::Lab | Self::Watchdog => None,
            Self::HetznerCloud => Some("vendor=Hetzner\nproduct=vServer\nvirtual=1\n".to_owned()),
            Self::HetznerRobot => Some("vendor=A lab\nrented=1\n".to_owned()),
            _ => Some(format!(
                "vendor=A lab\ncontroller={}\n",
                spec.controller(node)?
            )),
        })
    }

    /// Returns the configuration with fence devices for this kind of power in place of the lab's own device.
    pub(crate) fn configure(self, configuration: &str, spec: &Spec) -> Result<String, LabError> {
        let begin = configuration.find(r#"<primitive id="fence-lab""#);
        let end = "</primitive>";
        let found = begin.and_then(|at| {
            let (before, rest) = configuration.split_at_checked(at)?;
            Some((before, rest.split_once(end)?.1))
        });
        match (self, found) {
            (Self::Lab, _) => Ok(configuration.to_owned()),
            (Self::Watchdog, Some((before, after))) => {
                let (end, option) = ("</cluster_property_set>", "stonith-watchdog-timeout");
                let pair = format!(r#"<nvpair id="{option}" name="{option}" value="10s"/>{end}"#);
                Ok(before.replacen(end, &pair, 1) + after)
            }
            (_, Some((before, after))) => {
                let devices: String = self.devices(spec)?.iter().map(Element::to_xml).collect();
                Ok(format!("{before}{devices}{after}"))
            }
            (_, None) => said("the configuration has no fence device 'fence-lab'"),
        }
    }

    fn devices(self, spec: &Spec) -> Result<Vec<Element>, LabError> {
        if self.is_rented() {
            let kind = match self {
                Self::HetznerCloud => "hetzner-cloud",
                _ => "hetzner-robot",
            };
            let all = hetzner::parameters(self, &spec.nodes);
            let all: Vec<(&str, &str)> = all.iter().map(|(n, v)| (*n, v.as_str())).collect();
            return Ok(vec![trusted(device("fence-lab", kind, all.iter()))]);
        }
        let addresses = spec.nodes.iter().map(|n| Ok((n, spec.controller(n)?)));
        let addresses: Vec<(&String, Ipv4Addr)> = addresses.collect::<Result<_, LabError>>()?;
        let [user, password] = USER;
        // The simulator does not answer for ten seconds when asked for its cipher suites, so the cipher is given.
        let login = [("username", user), ("password", password), ("cipher", "3")];
        if self == Self::Ipmi {
            let map = addresses.iter().map(|(node, at)| format!("{node}:{at}"));
            let map = map.collect::<Vec<_>>().join(";");
            let own = [("pcmk_host_map", &*map), ("power_wait", "0")];
            return Ok(vec![device("fence-lab", "ipmi", own.iter().chain(&login))]);
        }
        if self == Self::ExternalIpmi {
            let devices = addresses.iter().map(|(node, at)| {
                let at = at.to_string();
                let own = [
                    ("hostname", node.as_str()),
                    ("ipaddr", &at),
                    ("userid", user),
                    ("passwd", password),
                    ("passwd_method", "env"),
                    ("interface", "lan"),
                ];
                trusted(device(
                    &format!("fence-{node}"),
                    "external/ipmi",
                    own.iter(),
                ))
            });
            return Ok(devices.collect());
        }
        let devices = addresses.iter().map(|(node, at)| {
            let at = at.to_string();
            let own = [
                ("pcmk_host_list", node.as_str()),
                ("ip", &at),
                ("lanplus", "1"),
            ];
            let id = format!("fence-{node}");
            device(&id, "fence_ipmilan", own.iter().chain(&login))
        });
        Ok(devices.collect())
    }
}

/// Marks the device as trusted: it cannot report whether a node is off, but in the lab it always works.
fn trusted(device: Element) -> Element {
    let id = format!("{}-meta", device.id().unwrap_or_default());
    let pair = Element::nvpair(format!("{id}-trusted"), "trusted", "true");
    let set = Element::new("meta_attributes").with_attr("id", id);
    device.with_child(set.with_child(pair))
}

fn device<'p>(
    id: &str,
    kind: &str,
    parameters: impl Iterator<Item = &'p (&'p str, &'p str)>,
) -> Element {
    let mut set = Element::new("instance_attributes").with_attr("id", format!("{id}-params"));
    for (name, value) in parameters {
        let pair = Element::nvpair(format!("{id}-{name}"), name, value);
        set = set.with_child(pair);
    }
    Element::new("primitive")
        .with_attr("id", id)
        .with_attr("class", "stonith")
        .with_attr("type", kind)
        .with_child(set)
}

/// Starts a controller for each node. They end with the lab's namespaces; dropping the handles does not end them.
pub(crate) fn start(layout: &Layout, spec: &Spec) -> Result<Vec<Child>, LabError> {
    if !spec.power.is_ipmi() {
        return Ok(Vec::new());
    }
    let started = spec.nodes.iter().map(|node| {
        let at = spec.controller(node)?;
        network::answer_at(at)?;
        simulator(layout, node, at)
    });
    started.collect()
}

fn simulator(layout: &Layout, node: &str, at: Ipv4Addr) -> Result<Child, LabError> {
    let dir = layout.bmc(node);
    fs::create_dir_all(dir.join("state")).during(|| format!("make {}", dir.display()))?;
    let kinds = "none md2 md5 straight";
    let allowed = ["callback", "user", "operator", "admin"];
    let allowed = allowed.map(|level| format!("allowed_auths_{level} {kinds}\n"));
    let switch = format!(
        "{} lab chassis --dir {} {node}",
        layout.program().display(),
        layout.dir().display()
    );
    // Without a GUID for its machine the simulator does not support IPMI 2.0.
    let machine = u32::from(at);
    let [user, password] = USER;
    let network = format!(
        "name \"{node}\"\nset_working_mc 0x20\nstartlan 1\naddr {at} 623\npriv_limit admin\n{}guid {machine:032x}\nendlan\n\
         chassis_control \"{switch}\"\nuser 2 true \"{user}\" \"{password}\" admin 10 {kinds}\n",
        allowed.concat()
    );
    for (name, text) in [("lan.conf", network.as_str()), ("sim.emu", EMULATION)] {
        let file = dir.join(name);
        fs::write(&file, text).during(|| format!("write {}", file.display()))?;
    }
    Command::new(SIMULATOR)
        .args(["-n", "-c", "lan.conf", "-f", "sim.emu", "-s", "state"])
        .current_dir(&dir)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .during(|| format!("start {SIMULATOR} (Debian: apt-get install openipmi)"))
}

/// Handles the simulator's request about a node's chassis: `get WHAT…`, or `set WHAT VALUE`.
pub(crate) fn chassis(layout: &Layout, node: &str, words: &[String]) -> Result<(), LabError> {
    let node = node.to_owned();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["get", wanted @ ..] => {
            let power = wire::ask(&layout.fence(), &Ask::Status { node }, SWITCH_LIMIT)?.power;
            let is_on = power.as_deref() == Some("on");
            for what in wanted {
                println!("{what}:{}", u8::from(*what == "power" && is_on));
            }
            Ok(())
        }
        ["set", "power", "0"] => {
            wire::ask(&layout.fence(), &Ask::Off { node }, SWITCH_LIMIT).map(drop)
        }
        ["set", "power", _] => {
            wire::ask(&layout.fence(), &Ask::On { node }, SWITCH_LIMIT).map(drop)
        }
        // Boot devices and the like are ignored.
        ["set", "reset", "1"] => ["0", "1"].into_iter().try_for_each(|power| {
            chassis(layout, &node, &["set", "power", power].map(str::to_owned))
        }),
        ["set", ..] => Ok(()),
        _ => said(format!(
            "unknown chassis command '{}': use get or set",
            words.join(" ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::EXAMPLE;

    #[test]
    fn the_example_is_fenced_with_what_the_lab_has() {
        let spec = Spec::new(2, 1).unwrap();
        let devices = |power: Power| {
            let text = power.configure(EXAMPLE, &spec).unwrap();
            let cib = Element::parse(&text).unwrap();
            let devices = cib.descendants();
            let devices = devices.filter(|e| e.attr("class") == Some("stonith"));
            let descriptions =
                devices.map(|d| format!("{} {}", d.id().unwrap(), d.attr("type").unwrap()));
            let descriptions: Vec<String> = descriptions.collect();
            (descriptions.join(", "), text)
        };
        assert_eq!(devices(Power::Lab).0, "fence-lab lab");
        let (ours, text) = devices(Power::Ipmi);
        assert_eq!(ours, "fence-lab ipmi");
        assert!(
            text.contains("alpha:192.0.2.101;beta:192.0.2.102"),
            "{text}"
        );
        let agents = "fence-alpha fence_ipmilan, fence-beta fence_ipmilan";
        assert_eq!(devices(Power::FenceIpmilan).0, agents);
        let plugins = "fence-alpha external/ipmi, fence-beta external/ipmi";
        assert_eq!(devices(Power::ExternalIpmi).0, plugins);
        let (robot, text) = devices(Power::HetznerRobot);
        assert_eq!(robot, "fence-lab hetzner-robot");
        assert!(text.contains("alpha:1;beta:2") && text.contains(r#"name="trusted""#));
    }
}
