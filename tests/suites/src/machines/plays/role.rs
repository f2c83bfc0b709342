//! Configuration management builds a pair, with the steps that public roles for Pacemaker take. Debian's own Pacemaker is on
//! offer all along. A second run, on the serving pair, must change nothing.

use crate::machines::{
    Result,
    cluster::Cluster,
    guest::Guest,
    play::{Expected, Stage},
    repeat::until,
    web,
};

const COROSYNC_CONF: &str = "\
totem {\n version: 2\n cluster_name: shop\n token: 5000\n}\n\
quorum {\n provider: corosync_votequorum\n two_node: 1\n}\n\
nodelist {\n node {\n name: alpha\n nodeid: 1\n ring0_addr: 192.0.2.1\n }\n node {\n name: beta\n nodeid: 2\n ring0_addr: 192.0.2.2\n }\n}\n";

/// Asks for the newest versions by their numbers, as Ansible does for `state: latest`.
const INSTALL_LATEST: &str = r#"apt-get -qq install $(python3 -c '
import apt
cache = apt.Cache()
print(*(f"{name}={cache[name].candidate.version}" for name in ["corosync", "pacemaker-cli-utils"]))')"#;

/// Takes a `corosync.conf` that dpkg does not report for the example that Debian ships, and its cluster for one that nobody wants.
const DESTROY_EXAMPLE: &str = "dpkg --verify corosync >/root/changed && \
    { grep -q ' /etc/corosync/corosync.conf$' /root/changed || pcs cluster destroy; }";

/// Lists what a second run must leave as it is.
const STATE: &str = "systemctl show --property InvocationID systole nginx; cat /etc/corosync/corosync.conf; \
    dpkg-query --show systole corosync pacemaker; cibadmin --query --scope configuration";

pub(in crate::machines) fn play(stage: &mut Stage) -> Result<Expected> {
    let cluster = stage.cluster;
    cluster.on_both(|node| node.install(&cluster.debs.new))?;
    // An earlier cluster has been cleaned away.
    cluster.on_both(|node| node.types("rm -r /etc/corosync /etc/pacemaker /var/lib/pacemaker"))?;
    run_role(cluster)?;
    stage.finds_nothing_wrong();
    let first = cluster.on_both(|node| node.ask(STATE))?;

    run_role(cluster)?;
    cluster.on_both(|node| {
        node.types("apt-get -qq dist-upgrade && apt-get -qq --reinstall install corosync")
    })?;
    let second = cluster.on_both(|node| node.ask(STATE))?;
    stage.same("a second run changes nothing", second, first);
    let version = cluster.alpha().ask("pacemakerd --version")?;
    stage.check("Systole has stayed", version.contains("Systole"), version);

    for (verb, says_so) in [("disable", true), ("enable", false)] {
        cluster.alpha().types(&format!("pcs cluster {verb}"))?;
        let status = cluster.alpha().ask("pcs status")?;
        let what = format!("after {verb}, pcs status tells whether the node starts at boot");
        let holds = status.contains("does not start at boot") == says_so;
        stage.check(&what, holds, status);
    }
    let status = cluster
        .alpha()
        .ask("systemctl mask --runtime pacemaker && pcs status")?;
    stage.check(
        "pcs status names a mask",
        status.contains("is masked"),
        status,
    );
    cluster
        .alpha()
        .types("systemctl unmask --runtime pacemaker")?;

    let list = "cat /etc/corosync/corosync.conf";
    let before = cluster.alpha().ask(list)?;
    cluster
        .alpha()
        .types("apt-get -qq purge pacemaker corosync")?;
    let after = cluster.alpha().ask(list)?;
    stage.same(
        "a purge of the stand-ins leaves the node list",
        after,
        before,
    );
    Ok(Expected::default())
}

fn run_role(cluster: &Cluster) -> Result {
    cluster.on_both(prepare)?;
    cluster.on_both(|node| node.types("systemctl start corosync"))?;
    let alpha = cluster.alpha();
    alpha.types("corosync-cfgtool -R")?;
    cluster.on_both(|node| node.types("systemctl enable --now pacemaker corosync"))?;
    until("the cluster answers", || alpha.ask("pcs status nodes"))?;
    cluster.settle()?;
    configure(cluster)?;
    web::node()?;
    cluster.settle()
}

fn prepare(node: &Guest) -> Result {
    node.types("apt-get -qq update && apt-get -qq install pacemaker pcs")?;
    node.ask(INSTALL_LATEST)?;
    node.types(DESTROY_EXAMPLE)?;
    node.ask(&format!(
        "echo '{COROSYNC_CONF}' >/root/corosync.conf && seq 100 >/root/authkey"
    ))?;
    node.types("corosync -t -c /root/corosync.conf")?;
    node.types("install -C -m 400 /root/authkey /root/corosync.conf /etc/corosync")?;
    node.types("install -C -m 400 -o hacluster /root/authkey /etc/pacemaker")
}

/// Builds the wanted configuration in a file, and sends the cluster only the difference.
fn configure(cluster: &Cluster) -> Result {
    let alpha = cluster.alpha();
    alpha.types("cibadmin --query >old.xml && cp old.xml new.xml")?;
    alpha.types("CIB_file=new.xml cibadmin --replace --xml-text '<resources/>'")?;
    let pcs = |words: String| alpha.types(&format!("pcs -f new.xml {words}"));
    for node in &cluster.nodes {
        let pairs = Cluster::ipmi_parameters(node).map(|(name, value)| format!("{name}={value}"));
        let (name, pairs) = (node.name, pairs.join(" "));
        pcs(format!(
            "stonith create fence-{name} fence_ipmilan {pairs} pcmk_status_action=status"
        ))?;
    }
    pcs(format!(
        "resource create address IPaddr2 ip={} --group web",
        web::ADDRESS
    ))?;
    pcs("resource create server systemd:nginx --group web".into())?;
    pcs("resource create gateway ping host_list=192.0.2.1 clone".into())?;
    alpha.types("pcs cluster cib-push new.xml diff-against=old.xml")
}
