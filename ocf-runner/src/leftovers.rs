//! Decides what a cluster does with the processes that an agent's `stop` has left running (safety.md, 38).

use crate::{Action, KnownProgram, SHIPPED};
use host::proc::Entry;
use std::{fmt, path::Path};

/// Our agents that run a program of which they know too little to prove its end.
const RUN_OTHER_PROGRAMS: [&str; 2] = ["ClusterMon", "haresource"];

/// A process of a resource that is supposed to be stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leftover {
    /// Its id.
    pub pid: i32,
    /// The id of its parent.
    pub parent: i32,
    /// Its name, which has at most 15 bytes.
    pub name: String,
    /// Whether it has `/dev/fuse` open.
    pub serves_file_system: bool,
    /// Whether it is a connection of ssh that other calls of ssh share.
    pub is_ssh_master: bool,
}

/// What happens to a [`Leftover`]. If several treatments apply, the latest in this order wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Treatment {
    /// It gets SIGTERM, and later SIGKILL.
    End,
    /// A signal could destroy data. The stop fails unless the process ends by itself.
    Await,
    /// Others use it too, so it no longer counts as a part of the resource.
    Spare,
}

/// Returns whether a cluster follows the processes of this action's resource. Our own agents prove their stops themselves, and some
/// keep helpers, or run a user's script that may start any daemon.
#[must_use]
pub fn is_tracked(action: &Action) -> bool {
    let path = format!(
        "{}/{}",
        action.provider.as_deref().unwrap_or_default(),
        action.kind
    );
    let is_ours = SHIPPED.iter().any(|(shipped, _)| *shipped == path);
    let proves_its_stop = is_ours && !RUN_OTHER_PROGRAMS.contains(&&*action.kind);
    !proves_its_stop && !KnownProgram::named(&action.kind).is_untracked_agent()
}

/// Returns the treatment of each process of one resource, in the same order. A process inherits that of its ancestors.
#[must_use]
pub fn treatments(all: &[Leftover]) -> Vec<Treatment> {
    let has_manager = all.iter().any(|it| it.program().manages_guests());
    let parent = |child: &&Leftover| all.iter().find(|it| it.pid == child.parent);
    let of = |process| {
        // The processes were read one after another, so a reused id could make a cycle.
        let line = std::iter::successors(Some(process), parent).take(all.len());
        let inherited = line.map(|it| it.own_treatment(has_manager));
        inherited.max().unwrap_or(Treatment::End)
    };
    all.iter().map(of).collect()
}

impl Leftover {
    /// Looks at a living process. For ssh, this blocks like [`Entry::arguments`].
    #[must_use]
    pub fn read(pid: i32) -> Option<Self> {
        let entry = Entry::of(pid);
        let (stat, name) = (entry.stat().filter(|it| !it.is_dead())?, entry.name()?);
        let is_ssh_master = name == "ssh" && {
            let words = entry.arguments();
            words
                .iter()
                .any(|it| asks_for_master(&it.to_string_lossy()))
        };
        Some(Self {
            pid,
            parent: stat.parent,
            name,
            serves_file_system: entry.open_files().any(|it| it == Path::new("/dev/fuse")),
            is_ssh_master,
        })
    }

    fn program(&self) -> KnownProgram<'_> {
        // tmux calls itself "tmux: server".
        KnownProgram::named(self.name.split(':').next().unwrap_or_default())
    }

    /// `has_manager`: a daemon that runs the guests of many resources is among the processes, so a guest may be anybody's.
    fn own_treatment(&self, has_manager: bool) -> Treatment {
        let program = self.program();
        if program.is_shared_helper() || self.is_ssh_master || (program.is_guest() && has_manager) {
            Treatment::Spare
        } else if program.is_guest() || self.serves_file_system {
            Treatment::Await
        } else {
            Treatment::End
        }
    }
}

impl fmt::Display for Leftover {
    /// A process chooses its own name, so this replaces the characters that a terminal or XML would not take for text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self
            .name
            .replace(|c: char| !c.is_ascii_graphic() && c != ' ', "?");
        write!(f, "{name} ({})", self.pid)
    }
}

/// Returns whether a word of ssh's command line or title shows that it is a master.
fn asks_for_master(word: &str) -> bool {
    let flags = word.strip_prefix('-').unwrap_or_default();
    let is_flag = flags.contains('M') && flags.chars().all(char::is_alphanumeric);
    is_flag || word.ends_with("[mux]") || word.contains("ControlMaster=yes")
}

#[cfg(test)]
mod tests {
    use super::{Treatment::*, *};

    fn process(pid: i32, parent: i32, name: &str) -> Leftover {
        Leftover {
            pid,
            parent,
            name: name.to_owned(),
            serves_file_system: false,
            is_ssh_master: false,
        }
    }

    #[test]
    fn a_shared_helper_is_spared_with_its_children_but_not_its_parent() {
        let all = [
            process(2, 1, "beam.smp"),
            process(3, 2, "epmd"),
            process(4, 1, "tmux: server"),
            process(5, 4, "bash"),
            process(6, 5, "python3"),
        ];
        assert_eq!(treatments(&all), [End, Spare, Spare, Spare, Spare]);
    }

    #[test]
    fn a_file_system_is_awaited_with_its_connection() {
        let sshfs = Leftover {
            serves_file_system: true,
            ..process(2, 1, "sshfs")
        };
        let all = [sshfs, process(3, 2, "ssh"), process(4, 1, "ssh")];
        assert_eq!(treatments(&all), [Await, Await, End]);
    }

    #[test]
    fn a_guest_is_never_ended_and_beside_its_manager_it_may_be_anybodys() {
        let machine = process(2, 1, "qemu-system-x86");
        let alone = [
            machine.clone(),
            process(3, 1, "conmon"),
            process(4, 3, "nginx"),
        ];
        assert_eq!(treatments(&alone), [Await; 3]);
        let managed = [machine, process(5, 1, "libvirtd")];
        assert_eq!(treatments(&managed), [Spare; 2]);
    }

    #[test]
    fn a_cycle_of_parents_ends() {
        assert_eq!(
            treatments(&[process(2, 3, "a"), process(3, 2, "b")]),
            [End; 2]
        );
    }

    #[test]
    fn a_tunnel_is_no_master() {
        assert!(
            ["ssh: /root/.ssh/db [mux]", "-fNM"]
                .into_iter()
                .all(asks_for_master)
        );
        assert!(
            !["-fN", "-oMACs=hmac-sha2-256", "MAIL"]
                .into_iter()
                .any(asks_for_master)
        );
    }

    #[test]
    fn a_name_cannot_break_a_line() {
        assert_eq!(process(7, 1, "a\n\x1b b").to_string(), "a?? b (7)");
    }

    #[test]
    fn agents_that_prove_their_stops_or_keep_helpers_are_not_tracked() {
        let tracked = |name: &str| {
            let (provider, kind) = name.split_once(':').unwrap();
            is_tracked(&Action {
                provider: Some(provider.to_owned()),
                kind: kind.to_owned(),
                ..Action::default()
            })
        };
        for name in ["heartbeat:redis", "systole:haresource", "site:job"] {
            assert!(tracked(name), "{name}");
        }
        let others = "systole:redis systole:postgresql systole:notify systole:job heartbeat:VirtualDomain suse:SAPHanaTopology";
        for name in others.split(' ') {
            assert!(!tracked(name), "{name}");
        }
    }
}
