//! The cluster of alpha and beta, and for some plays gamma, set up with the commands of the manual, and what it says about itself.

use super::{
    Result, bmc,
    debs::Debs,
    guest::Guest,
    hardware::Site,
    repeat::{ensure, until},
    web,
};
use cib::Element;
use std::{
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
};

/// Where the package puts the examples.
pub(super) const EXAMPLES: &str = "/usr/share/doc/systole/examples";
const MAIL_STORE: &str = include_str!("../../../../examples/mail-store/README.md");

pub(super) struct Cluster {
    pub(super) nodes: [Guest; 2],
    gamma: OnceLock<Guest>,
    /// How many of the guests run resources.
    size: AtomicUsize,
    is_founded: AtomicBool,
    pub(super) site: Site,
    pub(super) debs: Debs,
    stall_tolerance: Option<String>,
    timing: Vec<String>,
}

impl Cluster {
    pub(super) fn switch_on(
        site: Site,
        debs: Debs,
        stall_tolerance: Option<String>,
        timing: Vec<String>,
    ) -> Result<Self> {
        Ok(Self {
            nodes: [Guest::switch_on(0, &site)?, Guest::switch_on(1, &site)?],
            gamma: OnceLock::new(),
            size: AtomicUsize::new(2),
            is_founded: AtomicBool::new(false),
            site,
            debs,
            stall_tolerance,
            timing,
        })
    }

    pub(super) fn alpha(&self) -> &Guest {
        &self.nodes[0]
    }

    /// Returns the node with this name, and the other one.
    pub(super) fn split(&self, name: &str) -> Result<(&Guest, &Guest)> {
        match &self.nodes {
            [it, other] | [other, it] if it.name == name => Ok((it, other)),
            _ => Err(format!("'{name}' is not a node").into()),
        }
    }

    /// Says whether two or three guests run resources.
    pub(super) fn set_size(&self, size: usize) -> Result {
        if size > self.nodes.len() {
            self.gamma()?;
        }
        self.size.store(size, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the guests that run resources.
    pub(super) fn members(&self) -> Vec<&Guest> {
        let guests = self.nodes.iter().chain(self.gamma.get());
        guests.take(self.size.load(Ordering::Relaxed)).collect()
    }

    pub(super) fn member(&self, name: &str) -> Result<&Guest> {
        let found = self.members().into_iter().find(|node| node.name == name);
        found.ok_or_else(|| format!("'{name}' is not a node").into())
    }

    pub(super) fn others(&self, node: &Guest) -> Vec<&Guest> {
        let members = self.members().into_iter();
        members.filter(|other| other.name != node.name).collect()
    }

    pub(super) fn coordinator(&self) -> Result<&Guest> {
        let state = self.xml("crm_mon --output-as xml")?;
        let found = state.descendants().find(|e| e.name() == "current_dc");
        self.member(found.and_then(|e| e.attr("name")).unwrap_or_default())
    }

    /// Does something on both nodes at once.
    pub(super) fn on_both<T: Send>(
        &self,
        work: impl Fn(&Guest) -> Result<T> + Sync,
    ) -> Result<[T; 2]> {
        let [alpha, beta] = &self.nodes;
        thread::scope(|scope| {
            let second = scope.spawn(|| work(beta));
            Ok([
                work(alpha)?,
                second.join().or(Err("a thread has panicked"))??,
            ])
        })
    }

    /// Installs the first package, and makes a cluster.
    pub(super) fn set_up(&self) -> Result {
        self.install()?;
        self.found("pair")?;
        self.join(&self.nodes[1], "")
    }

    /// Installs the first package on both nodes.
    pub(super) fn install(&self) -> Result {
        let package = self.debs.old.as_ref().unwrap_or(&self.debs.new);
        self.on_both(|node| {
            node.serves_its_name()?;
            // Debian enables sbd even without a disk, which keeps earlier releases from starting.
            if self.debs.old.is_some() {
                node.ask("systemctl disable sbd")?;
            }
            node.install(package)
        })
        .map(drop)
    }

    /// Makes a cluster of alpha alone.
    pub(super) fn found(&self, name: &str) -> Result {
        let alpha = self.alpha();
        alpha.types(&format!(
            "systole cluster init --name {name} --address 192.0.2.1"
        ))?;
        self.start(alpha)?;
        if let Some(time) = &self.stall_tolerance {
            alpha.types(&format!(
                "crm_attribute --name stall-tolerance --update {time}"
            ))?;
        }
        Ok(())
    }

    /// Returns whether a member has been started.
    pub(super) fn is_founded(&self) -> bool {
        self.is_founded.load(Ordering::Relaxed)
    }

    /// Adds fencing by the BMCs.
    pub(super) fn add_bmcs(&self) -> Result {
        let alpha = self.alpha();
        // The BMCs' addresses are found through the guests' own IPMI driver.
        let (user, password) = (bmc::USER, bmc::PASSWORD);
        alpha.types(&format!(
            "echo {password} | systole fence setup ipmi -o username={user} -o cipher=3"
        ))?;
        alpha.types("systole fence check")
    }

    /// Adds fencing by the BMCs, and a web server.
    pub(super) fn add_bmcs_and_web(&self) -> Result {
        self.add_bmcs()?;
        let (alpha, address) = (self.alpha(), web::ADDRESS);
        alpha.types(&format!(
            "systole service add web --address {address} --unit nginx --yes"
        ))?;
        web::node().map(drop)
    }

    /// Makes the third guest a member that only votes.
    pub(super) fn add_witness(&self) -> Result {
        let witness = self.gamma()?;
        witness.boot_id()?;
        witness.install(&self.debs.new)?;
        self.join(witness, "--witness")
    }

    /// Returns the third guest, which is switched on when it is first needed.
    pub(super) fn gamma(&self) -> Result<&Guest> {
        if let Some(gamma) = self.gamma.get() {
            return Ok(gamma);
        }
        let gamma = Guest::switch_on(2, &self.site)?;
        Ok(self.gamma.get_or_init(|| gamma))
    }

    /// Returns the time for which a silent node is waited for, if the default does not do.
    pub(super) fn stall_tolerance(&self) -> Option<&str> {
        self.stall_tolerance.as_deref()
    }

    /// Returns the parameters of `fence_ipmilan` for a node.
    pub(super) fn ipmi_parameters(node: &Guest) -> [(&'static str, String); 6] {
        [
            ("pcmk_host_list", node.name.to_owned()),
            ("ip", node.hardware.bmc_address().to_string()),
            ("username", bmc::USER.to_owned()),
            ("password", bmc::PASSWORD.to_owned()),
            ("lanplus", "1".to_owned()),
            ("cipher", "3".to_owned()),
        ]
    }

    pub(super) fn join(&self, guest: &Guest, options: &str) -> Result {
        let command = self.alpha().ask("systole cluster token 2>/dev/null")?;
        println!("{}# systole cluster join … {options}", guest.name);
        guest.ask(&format!("{command} {options}"))?;
        self.start(guest)
    }

    /// Gives a member the chosen timing, and starts it.
    pub(super) fn start(&self, guest: &Guest) -> Result {
        if !self.timing.is_empty() {
            let lines = self.timing.join("\n");
            guest.ask(&format!(
                "echo '[timing]\n{lines}' >>/etc/systole/systole.toml"
            ))?;
        }
        self.is_founded.store(true, Ordering::Relaxed);
        guest.types("systole cluster start")
    }

    /// Types the commands of the example's page as they are written.
    pub(super) fn add_mail_store(&self) -> Result {
        let [on_both, on_one, add] = mail_store_steps()?;
        let step = |node: &Guest, lines: &str| {
            node.types(&format!(
                "set -e; cd {EXAMPLES}/mail-store\n{}",
                lines.trim()
            ))
        };
        self.on_both(|node| step(node, on_both))?;
        step(self.alpha(), on_one)?;
        step(self.alpha(), add)?;
        self.settle()
    }

    /// Waits until all nodes are online and idle, and both disks are the same, if there is a mail store.
    pub(super) fn settle(&self) -> Result {
        let alpha = self.alpha();
        until("the cluster has settled", || {
            let disks = alpha.ask("! test -e /etc/drbd.d/mail.res || cat /proc/drbd")?;
            let are_same = disks.contains("cs:Connected") && disks.contains("UpToDate/UpToDate");
            ensure(disks.is_empty() || are_same, disks)?;
            let state = self.xml("crm_resource --wait --timeout 60s && crm_mon --output-as xml")?;
            let is_online = |e: &&Element| e.name() == "node" && e.attr("online") == Some("true");
            let online = state.descendants().filter(is_online).count();
            ensure(
                online == self.members().len(),
                format!("{online} nodes are online"),
            )?;
            // DRBD's handler adds this ban, and must remove it again.
            let constraints = alpha.ask("cibadmin --query --scope constraints")?;
            ensure(!constraints.contains("drbd-fence"), constraints)
        })
    }

    /// Returns the nodes that the history names as fenced, once for each time, in alphabetical order.
    pub(super) fn fenced(&self) -> Result<Vec<String>> {
        let history = self.xml("stonith_admin --history '*' --output-as xml")?;
        let events = history.descendants().filter(|e| e.name() == "fence_event");
        let done = events.filter(|event| {
            event.attr("status") == Some("success") && event.attr("action") != Some("on")
        });
        // The history also lists a node that has proved its own end by booting.
        let done = done.filter(|event| {
            !event
                .attrs()
                .any(|(_, value)| value.starts_with("new-life"))
        });
        let targets = done.filter_map(|event| event.attr("target"));
        let mut targets: Vec<String> = targets.map(str::to_owned).collect();
        targets.sort();
        Ok(targets)
    }

    pub(super) fn save_journals(&self) {
        let guests = self.nodes.iter().chain(self.gamma.get());
        guests
            .filter(|guest| guest.has_power())
            .for_each(Guest::save_journal);
    }

    fn xml(&self, line: &str) -> Result<Element> {
        Ok(Element::parse(&self.alpha().ask(line)?)?)
    }
}

/// Does something on several guests at once.
pub(super) fn on_each<T: Send>(
    guests: &[&Guest],
    work: impl Fn(&Guest) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    thread::scope(|scope| {
        let threads = Vec::from_iter(guests.iter().map(|guest| scope.spawn(|| work(guest))));
        let ended = threads.into_iter().map(|thread| thread.join());
        ended
            .map(|result| result.or(Err("a thread has panicked"))?)
            .collect()
    })
}

fn mail_store_steps() -> Result<[&'static str; 3]> {
    let blocks = MAIL_STORE.split("```sh\n").skip(1);
    let steps: Vec<&str> = blocks.filter_map(|rest| rest.split("```").next()).collect();
    let steps = steps.try_into();
    steps.or(Err(
        "the page of the mail store must have three steps".into()
    ))
}

#[cfg(test)]
mod tests {
    use crate::machines::mail;

    #[test]
    fn the_page_adds_the_store_where_the_clients_expect_it() {
        let [.., add] = super::mail_store_steps().unwrap();
        assert!(add.contains(&format!("--address {} ", mail::ADDRESS)));
    }
}
