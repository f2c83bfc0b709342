//! Reads the status and the web page of the nodes while a client has long been failing.

use super::{
    Stage,
    checks::truth::calls_well,
    record::{Medium, Report},
    service,
};
use crate::beside::{
    now_ms,
    storms::{calm::OUTAGE_MS, plan::Node},
};

pub(super) const STATUS: &str = "timeout 10 systole status --json 2>/dev/null";

/// Gives the node an account once in each of its lives, logs in once for each daemon, and prints the overview. The password's hash is
/// from `openssl passwd -6 -salt systole sesame`.
const PAGE: &str = r#"cd /run; url=https://127.0.0.1:5564
[ -e shadow ] || {
	{ cat /etc/passwd; echo ann:x:59001:59001::/:/bin/false; } >passwd
	sed '/^haclient:/s/[^:]*$/ann/' /etc/group >group
	echo 'ann:$6$systole$4W4b9eKNspp/ULL9jla98LYM3Q.bSNd16EKsG1HDaWFgXP61bbF5el9m8EJQbAP3GehvaVig.0pF4wMGVs3EY0:20000::::::' >shadow
	for file in passwd group shadow; do mount --bind $file /etc/$file; done
}
get() { curl -ks --noproxy '*' --max-time 10 -b jar -c jar "$@"; }
get $url/ | grep -A999 '<h1' || { get -H "Origin: $url" -d 'user=ann&password=sesame' $url/login >/dev/null; get $url/; }"#;

impl Stage<'_> {
    /// Only the members serve the page.
    pub(super) fn read_reports(&self) {
        let is_failing = || {
            let mut clients = self.clients.iter().filter(|it| self.is_wanted(it.service));
            clients.any(|it| !it.writer.is_served_since(now_ms() - OUTAGE_MS))
        };
        for node in self.cluster.awake_nodes(self.plan) {
            let page = self.plan.nodes.contains(&node).then_some(Medium::Page);
            for medium in [Medium::Status]
                .into_iter()
                .chain(page)
                .take_while(|_| is_failing())
            {
                let report = self.report(node, medium);
                self.record().reports.push(report);
            }
        }
    }

    /// Makes sure that the reports on a healthy site are understood. Otherwise no untrue one would be noticed.
    pub(super) fn try_reports(&self) -> Result<(), String> {
        for medium in [Medium::Status, Medium::Page] {
            let report = self.report(self.member()?, medium);
            if let Some(service) = service::ALL
                .into_iter()
                .find(|it| !calls_well(&report, *it))
            {
                return Err(format!(
                    "{medium:?} does not call {service} well before the storm: {}",
                    report.text
                ));
            }
        }
        Ok(())
    }

    fn report(&self, node: Node, medium: Medium) -> Report {
        let asked_ms = now_ms();
        let command = if medium == Medium::Page { PAGE } else { STATUS };
        let text = self.cluster.side.run(node, command).text;
        Report {
            node,
            medium,
            asked_ms: asked_ms..now_ms(),
            text,
        }
    }
}
