//! The language of scripts. Steps are separated by line ends or semicolons, and `#` begins a comment.
//!
//! | step | meaning |
//! |---|---|
//! | `nodes 3`, `nodes 2 witness` | the first step: the size of the cluster. The machines are called n1, n2 and so on. One more is spare. |
//! | `nodes 3 majority`, `nodes 2 witness majority` | the same with `last-man-standing=false` |
//! | `seed 7` | other delays than usual |
//! | `device agent`, `device storage`, `device trusted` | the fence device is an outside agent, only takes a machine's storage away, or only accepts orders |
//! | `shutdown n1 n2` | these stop the cluster and switch off, one after the other |
//! | `stop n1` | it stops the cluster, and the machine stays up |
//! | `crash n1 n2` | these lose their power at once. A machine stays off until `boot`, whatever a fence device is told. |
//! | `kill n1` | all its processes are killed, and the machine stays up |
//! | `boot n1 n2` | these boot, or start the cluster again |
//! | `snapshot n1`, `rollback n1` | the cluster's files on this machine are copied; it loses its power, and that copy is put back |
//! | `clone n1` | the spare machine boots a copy of its disk. The copy sends heartbeats, but its log is not modelled. |
//! | `transplant n1 n2` | these lose their power, and their disks are put into other machines. They stay off until `boot`. |
//! | `age 3` | all machines are off, and their disks are changed as if the feature level had never risen above this |
//! | `join n4`, `reinstall n1` | it loses its power, gets an empty disk, and joins under a new id. It stays off until `boot`. |
//! | `reimage n1` | it boots with an empty disk and `corosync.conf`, and asks for its former place. If that fails for 30 s, it is switched off. |
//! | `remove n1`, `renew n1` | this member is removed without being told; it gets a new key |
//! | `depart n1` | it gets the consent to leave for good, and begins to stop the cluster. `remove` completes that. |
//! | `takeover n3`, `meddle n1` | it takes over from the members that are off; a person tries to make this removed node change, fence and go on |
//! | `expect done`, `expect refused` | the last join, departure, removal, renewal or confirmation of one node was completed, or was not |
//! | `cut n1 n2`, `heal` | these reach only each other; all reach each other again |
//! | `standby n1`, `online n1` | a node's standby begins or ends |
//! | `maintain`, `resume` | maintenance mode begins or ends |
//! | `change`, `change n1`, `revoke` | the configuration is changed on a node with a quorum, or on this one; the ticket is revoked |
//! | `set NAME VALUE`, `unset NAME` | a cluster option is changed, or the default of `is-managed` |
//! | `slow` | from now on, a fence device takes 25 s, and then hits whatever is running |
//! | `neglect` | the trusted device accepts its next order, and does nothing |
//! | `fence n1 from n2` | a person on n2 orders the fencing of n1 |
//! | `wait`, `await order` | nothing is done; the script goes on when a device has got an order |
//! | `confirm` | if the status asks for it, a person confirms those machines to be off that really are |
//! | `confirm n1 from n2` | a person on n2 confirms that the machine of n1, or its former one, is off |
//! | `lift` | if the status offers it, a person allows promotions that may lose data |
//! | `expect primary`, `expect no primary` | the database whose agent only compares the copies has one, or has not |
//! | `expect service`, `expect no service` | the ordinary service runs, or does not |
//! | `expect fenced WORDS`, `expect failed WORDS` | the log has a successful fencing with these words in its cause, or a failed one with them in its error |
//! | `expect shots 0` | so many running machines have been switched off by a fence device |
//! | `expect casualties 0` | so many of them were running something |
//!
//! A step that ends with `+1500` is followed by the next one after so many milliseconds, and not when the cluster has settled.

use crate::{
    character::{Device, node_name},
    chores::Chore,
};
use protocol::level::Level;
use std::{fmt, str::FromStr};

/// The fence devices that a script can have in place of a power switch.
const DEVICES: [(&str, Device); 3] = [
    ("agent", Device::Agent),
    ("storage", Device::Storage),
    ("trusted", Device::Trusted),
];

/// The machines of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// The number of those that run resources.
    pub nodes: usize,
    /// Whether there is a witness after them.
    pub witness: bool,
    /// Whether `last-man-standing` is false.
    pub plain_majority: bool,
}

impl Size {
    pub(super) fn machines(self) -> usize {
        self.nodes + usize::from(self.witness)
    }
}

/// A cluster and what happens to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    pub(super) size: Size,
    pub(super) seed: u64,
    pub(super) device: Device,
    /// Each with the time until the next one, if the cluster is not left to settle.
    pub(super) steps: Vec<(Step, Option<u64>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Shutdown(Vec<usize>),
    Stop(usize),
    Crash(Vec<usize>),
    Kill(usize),
    Boot(Vec<usize>),
    Clone(usize),
    Transplant(Vec<usize>),
    Chore(Chore, usize),
    Cut(Vec<usize>),
    Heal,
    Age(Level),
    Standby(usize, bool),
    Maintain(bool),
    Change(Option<usize>),
    Revoke,
    Set(String, Option<String>),
    Slow,
    Neglect,
    Fence {
        target: usize,
        from: usize,
    },
    Wait,
    AwaitOrder,
    Confirm,
    ConfirmOne {
        target: usize,
        from: usize,
    },
    Lift,
    ExpectPrimary(bool),
    ExpectService(bool),
    ExpectDone(bool),
    /// Whether it has succeeded, and words of its cause or its error.
    ExpectFencing(bool, String),
    ExpectShots(u64),
    ExpectCasualties(u64),
}

impl Step {
    /// Returns its first word.
    pub(super) fn verb(&self) -> &'static str {
        match self {
            Self::Shutdown(_) => "shutdown",
            Self::Stop(_) => "stop",
            Self::Crash(_) => "crash",
            Self::Kill(_) => "kill",
            Self::Boot(_) => "boot",
            Self::Clone(_) => "clone",
            Self::Transplant(_) => "transplant",
            Self::Chore(chore, _) => chore.verb(),
            Self::Cut(_) => "cut",
            Self::Heal => "heal",
            Self::Age(_) => "age",
            Self::Standby(_, true) => "standby",
            Self::Standby(_, false) => "online",
            Self::Maintain(true) => "maintain",
            Self::Maintain(false) => "resume",
            Self::Change(_) => "change",
            Self::Revoke => "revoke",
            Self::Set(_, Some(_)) => "set",
            Self::Set(_, None) => "unset",
            Self::Slow => "slow",
            Self::Neglect => "neglect",
            Self::Fence { .. } => "fence",
            Self::Wait => "wait",
            Self::AwaitOrder => "await",
            Self::Confirm | Self::ConfirmOne { .. } => "confirm",
            Self::Lift => "lift",
            Self::ExpectPrimary(_)
            | Self::ExpectService(_)
            | Self::ExpectDone(_)
            | Self::ExpectFencing(..)
            | Self::ExpectShots(_)
            | Self::ExpectCasualties(_) => "expect",
        }
    }

    fn parse(words: &[&str], size: Size) -> Option<Self> {
        let node = |name: &&str| (0..=size.machines()).find(|n| node_name(*n) == *name);
        let nodes = |names: &[&str]| names.iter().map(node).collect::<Option<Vec<_>>>();
        Some(match words {
            ["shutdown", names @ ..] => Self::Shutdown(nodes(names)?),
            ["stop", name] => Self::Stop(node(name)?),
            ["crash", names @ ..] => Self::Crash(nodes(names)?),
            ["kill", name] => Self::Kill(node(name)?),
            ["boot", names @ ..] => Self::Boot(nodes(names)?),
            ["clone", name] => Self::Clone(node(name)?),
            ["transplant", names @ ..] => Self::Transplant(nodes(names)?),
            ["cut", names @ ..] => Self::Cut(nodes(names)?),
            ["age", level] => Self::Age(level.parse::<u32>().ok()?.try_into().ok()?),
            ["heal"] => Self::Heal,
            ["standby", name] => Self::Standby(node(name)?, true),
            ["online", name] => Self::Standby(node(name)?, false),
            ["maintain"] => Self::Maintain(true),
            ["resume"] => Self::Maintain(false),
            ["change"] => Self::Change(None),
            ["change", name] => Self::Change(Some(node(name)?)),
            ["revoke"] => Self::Revoke,
            ["set", name, value] => Self::Set((*name).to_owned(), Some((*value).to_owned())),
            ["unset", name] => Self::Set((*name).to_owned(), None),
            ["slow"] => Self::Slow,
            ["neglect"] => Self::Neglect,
            ["fence", target, "from", from] => Self::Fence {
                target: node(target)?,
                from: node(from)?,
            },
            ["wait"] => Self::Wait,
            ["await", "order"] => Self::AwaitOrder,
            ["expect", "casualties", count] => Self::ExpectCasualties(count.parse().ok()?),
            ["confirm"] => Self::Confirm,
            ["confirm", target, "from", from] => Self::ConfirmOne {
                target: node(target)?,
                from: node(from)?,
            },
            ["lift"] => Self::Lift,
            ["expect", "primary"] => Self::ExpectPrimary(true),
            ["expect", "no", "primary"] => Self::ExpectPrimary(false),
            ["expect", "service"] => Self::ExpectService(true),
            ["expect", "no", "service"] => Self::ExpectService(false),
            ["expect", "shots", count] => Self::ExpectShots(count.parse().ok()?),
            ["expect", how @ ("fenced" | "failed"), words @ ..] => {
                Self::ExpectFencing(*how == "fenced", words.join(" "))
            }
            ["expect", "done"] => Self::ExpectDone(true),
            ["expect", "refused"] => Self::ExpectDone(false),
            [verb, name] => Self::Chore(
                Chore::ALL.into_iter().find(|c| c.verb() == *verb)?,
                node(name)?,
            ),
            _ => return None,
        })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let no = |is: &bool| if *is { "" } else { " no" };
        f.write_str(self.verb())?;
        match self {
            Self::Shutdown(nodes)
            | Self::Crash(nodes)
            | Self::Boot(nodes)
            | Self::Transplant(nodes)
            | Self::Cut(nodes) => nodes
                .iter()
                .try_for_each(|n| write!(f, " {}", node_name(*n))),
            Self::Fence { target, from } | Self::ConfirmOne { target, from } => {
                write!(f, " {} from {}", node_name(*target), node_name(*from))
            }
            Self::ExpectFencing(true, words) => write!(f, " fenced {words}"),
            Self::ExpectFencing(false, words) => write!(f, " failed {words}"),
            Self::Stop(node)
            | Self::Kill(node)
            | Self::Clone(node)
            | Self::Change(Some(node))
            | Self::Chore(_, node)
            | Self::Standby(node, _) => {
                write!(f, " {}", node_name(*node))
            }
            Self::ExpectPrimary(is) => write!(f, "{} primary", no(is)),
            Self::ExpectService(is) => write!(f, "{} service", no(is)),
            Self::ExpectDone(is) => f.write_str(if *is { " done" } else { " refused" }),
            Self::ExpectShots(count) => write!(f, " shots {count}"),
            Self::ExpectCasualties(count) => write!(f, " casualties {count}"),
            Self::Set(name, value) => [name]
                .into_iter()
                .chain(value)
                .try_for_each(|word| write!(f, " {word}")),
            Self::Age(level) => write!(f, " {level}"),
            Self::AwaitOrder => f.write_str(" order"),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let witness = if self.size.witness { " witness" } else { "" };
        let majority = if self.size.plain_majority {
            " majority"
        } else {
            ""
        };
        write!(f, "nodes {}{witness}{majority}", self.size.nodes)?;
        if self.seed > 0 {
            write!(f, "; seed {}", self.seed)?;
        }
        if let Some((name, _)) = DEVICES.iter().find(|(_, device)| *device == self.device) {
            write!(f, "; device {name}")?;
        }
        self.steps.iter().try_for_each(|(step, pause_ms)| {
            write!(f, "; {step}")?;
            pause_ms.map_or(Ok(()), |ms| write!(f, " +{ms}"))
        })
    }
}

impl FromStr for Script {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let lines = text.lines().filter_map(|line| line.split('#').next());
        let lines = lines.flat_map(|line| line.split(';'));
        let lines = lines.map(|line| Vec::from_iter(line.split_whitespace()));
        let mut lines = lines.filter(|words| !words.is_empty());
        let mut first = lines.next().unwrap_or_default();
        let plain_majority = first.pop_if(|word| *word == "majority").is_some();
        let size = match first[..] {
            ["nodes", count] => count.parse().ok().zip(Some(false)),
            ["nodes", count, "witness"] => count.parse().ok().zip(Some(true)),
            _ => None,
        };
        let (nodes, witness) = size
            .filter(|(nodes, _)| (2..=7).contains(nodes))
            .ok_or("a script begins with 'nodes' and a number from 2 to 7")?;
        let mut script = Self {
            size: Size {
                nodes,
                witness,
                plain_majority,
            },
            seed: 0,
            device: Device::Sure,
            steps: Vec::new(),
        };
        for mut words in lines {
            let unknown = format!("'{}' is not a step", words.join(" "));
            if let ["seed", seed] = words[..] {
                script.seed = seed.parse().map_err(|_| unknown)?;
                continue;
            }
            if let ["device", wanted] = words[..] {
                let known = DEVICES.iter().find(|(name, _)| *name == wanted);
                script.device = known.ok_or(unknown)?.1;
                continue;
            }
            let pause_ms = words.last().and_then(|w| w.strip_prefix('+')?.parse().ok());
            words.truncate(words.len() - usize::from(pause_ms.is_some()));
            let step = Step::parse(&words, script.size).ok_or(unknown)?;
            script.steps.push((step, pause_ms));
        }
        Ok(script)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_printed_as_it_is_read() {
        let text = "nodes 2 witness majority; seed 4; device agent; shutdown n2 n1; boot n3 +200; join n4; expect done; expect no primary";
        assert_eq!(text.parse::<Script>().unwrap().to_string(), text);
        let text =
            "nodes 3; device trusted; neglect; fence n2 from n1; kill n2; expect failed still up";
        assert_eq!(text.parse::<Script>().unwrap().to_string(), text);
        let commented = "# why\nnodes 2\n\ncrash n1 # the first\n".parse::<Script>();
        assert_eq!(commented.unwrap().to_string(), "nodes 2; crash n1");
    }

    #[test]
    fn a_mistake_is_named() {
        let error = "nodes 2; crash n4".parse::<Script>().unwrap_err();
        assert_eq!(error, "'crash n4' is not a step");
    }
}
