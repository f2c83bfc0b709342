//! Debian's Pacemaker and dlm_controld serve a GFS2 and a web server on three nodes. The steps that `systole migrate` prints replace them.
//!
//! The same guests are measured before and after. The figures are only printed, because they depend on what else the machine does.

use super::migration::{self, SAY_YES, types_from};
use crate::machines::{
    Result,
    cluster::{Cluster, on_each},
    guest::Guest,
    locks::{
        self, CLUSTER_NAME, DEFAULTS, DIRECTORY, FREEZE,
        faults::Victim,
        workload::{Workload, lock_rate},
    },
    network,
    play::{Expected, Stage},
    repeat::{ensure, until},
    web,
};

const WEB_PROCESSES: &str = "pgrep -x nginx || true";

pub(in crate::machines) fn play(stage: &mut Stage) -> Result {
    let (cluster, disk) = (stage.cluster, locks::disk("gfs2"));
    locks::boot(cluster, 3)?;
    let members = cluster.members();
    let workload = Workload::on(&members)?;
    serve_with_pacemaker(cluster, &disk)?;
    workload.goes_on()?;
    let (before, _) = measure(cluster, &workload)?;
    println!("Pacemaker: {before}");

    let processes = || on_each(&members, |node| node.ask(WEB_PROCESSES));
    let (running, pages) = (processes()?, web::client());
    move_in(stage, &disk)?;
    workload.goes_on()?;
    cluster.settle()?;
    stage.finds_nothing_wrong();
    stage.same("Systole has fenced nobody", cluster.fenced()?, [""; 0]);
    stage.same("nginx was not restarted", processes()?, running);
    let pages = pages.stop()?;
    let failed = Vec::from_iter(pages.iter().filter(|page| page.is_err()));
    let what = format!("none of {} web requests has failed", pages.len());
    stage.check(&what, failed.is_empty() && !pages.is_empty(), failed);

    stage.step("power-loss", |_| {
        let (after, expected) = measure(cluster, &workload)?;
        println!("Pacemaker: {before}\nSystole:   {after}");
        Ok(expected)
    })?;
    workload.check_files(stage, cluster.alpha())?;
    locks::remove(stage, &["web", "storage", "locking"])?;
    locks::fsck::check(stage, &disk);
    Ok(())
}

/// Corosync waits for a silent node as long as Systole will, which takes that time over.
fn corosync_conf(cluster: &Cluster) -> Result<String> {
    let token = match cluster.stall_tolerance() {
        Some(time) => format!("token: {}\n", milliseconds(time)?),
        None => String::new(),
    };
    let node = |node: &Guest| {
        let (name, number) = (node.name, node.hardware.number());
        let address = network::address(number);
        format!("node {{\nname: {name}\nnodeid: {number}\nring0_addr: {address}\n}}\n")
    };
    let nodes = String::from_iter(cluster.members().into_iter().map(node));
    Ok(format!(
        "totem {{\nversion: 2\ncluster_name: {CLUSTER_NAME}\n{token}crypto_cipher: aes256\ncrypto_hash: sha256\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n}}\nlogging {{\nto_syslog: yes\n}}\nnodelist {{\n{nodes}}}"
    ))
}

fn milliseconds(time: &str) -> Result<u64> {
    let seconds = time.strip_suffix('s').and_then(|it| it.parse::<u64>().ok());
    Ok(1000 * seconds.ok_or("this play needs --stall-tolerance in whole seconds, such as 20s")?)
}

fn serve_with_pacemaker(cluster: &Cluster, disk: &str) -> Result {
    let (members, settings) = (cluster.members(), corosync_conf(cluster)?);
    on_each(&members, |node| {
        node.ask(&format!(
            "{SAY_YES} && systemctl mask --runtime corosync pacemaker dlm"
        ))?;
        node.types("apt install pacemaker dlm-controld")?;
        node.ask(&format!(
            "echo '{settings}' >/etc/corosync/corosync.conf && seq 100 >/etc/corosync/authkey && chmod 400 /etc/corosync/authkey && \
             systemctl unmask --runtime corosync pacemaker dlm && systemctl disable dlm"
        ))
    })?;
    on_each(&members, |node| {
        node.types("systemctl enable --now corosync pacemaker")
    })?;
    locks::make_gfs2(cluster, disk)?;
    cluster.settle()?;
    cluster.alpha().types(&format!("{DEFAULTS} && {FREEZE}"))?;
    let devices = String::from_iter(members.into_iter().map(migration::device));
    let address = [("ip", &*web::ADDRESS.to_string())];
    let web = primitive("web-address", "ocf:heartbeat:IPaddr2", &address)
        + &primitive("web-server", "systemd:nginx", &[]);
    let resources = [
        devices,
        on_all_nodes("locking", &controld()),
        on_all_nodes("storage", &mounted_and_written(disk, "gfs2")),
        format!(r#"<group id="web">{web}</group>"#),
    ];
    add(cluster, &resources.concat(), &needs("storage", "locking"))?;
    // On a very busy machine, Pacemaker's fencer gives up on the CIB when it starts.
    on_each(&cluster.members(), |node| {
        until("Pacemaker's fencer knows all devices", || {
            node.ask("stonith_admin --list-registered 2>&1 | grep '3 fence devices'")
        })
    })?;
    web::node().map(drop)
}

/// Measures the rates of locks while the writers stand still, and then a power loss of a node that has no other task.
fn measure(cluster: &Cluster, workload: &Workload) -> Result<(String, Expected)> {
    let members = cluster.members();
    cluster.settle()?;
    let signal = |name: &str| {
        on_each(&members, |node| {
            node.ask(&format!("systemctl kill --signal {name} writer"))
        })
    };
    signal("STOP")?;
    let alone = members.iter().map(|node| lock_rate(node, node.name));
    let alone = alone.collect::<Result<Vec<_>>>()?;
    let contended: u32 = on_each(&members, |node| lock_rate(node, "contended"))?
        .iter()
        .sum();
    signal("CONT")?;
    workload.goes_on()?;

    let (others, serves) = (cluster.others(cluster.coordinator()?), web::node()?);
    let idle = others.into_iter().rfind(|node| node.name != serves);
    let victim = Victim::new(cluster, workload, idle.ok_or("every node has a task")?)?;
    let (time, expected) = victim.loses_power()?;
    cluster.settle()?;
    let figures = format!(
        "the survivors write again after {time:.1?}; fcntl locks a second: {alone:?} on each node alone, {contended} on all for one file"
    );
    Ok((figures, expected))
}

/// Types the steps that `systole migrate` prints.
fn move_in(stage: &mut Stage, disk: &str) -> Result {
    let cluster = stage.cluster;
    let (alpha, members) = (cluster.alpha(), cluster.members());
    let steps = migration::steps(cluster)?;
    println!("{steps}");
    let step = |line: &str| types_from(&steps, alpha, line);
    for id in ["storage", "locking"] {
        step(&format!(
            "crm_resource --resource {id} --meta --set-parameter target-role --parameter-value Stopped"
        ))?;
        step("crm_resource --wait")?;
    }
    on_each(&members, |node| {
        node.ask("ls /sys/kernel/dlm")
            .and_then(|left| ensure(left.is_empty(), left))
    })?;
    println!("Pacemaker has unmounted the file system");
    locks::fsck::check(stage, disk);
    migration::replace_pacemaker(cluster, &steps)
}

/// Returns the XML of a resource whose agent is `CLASS:TYPE` or `ocf:PROVIDER:TYPE`.
fn primitive(id: &str, agent: &str, parameters: &[(&str, &str)]) -> String {
    let (class, kind) = agent.rsplit_once(':').unwrap_or_default();
    let class = class.replace(':', r#"" provider=""#);
    let pair = |(name, value): &(&str, &str)| {
        format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
    };
    let pairs = String::from_iter(parameters.iter().map(pair));
    format!(
        r#"<primitive id="{id}" class="{class}" type="{kind}"><instance_attributes id="{id}-params">{pairs}</instance_attributes>
        <operations><op id="{id}-monitor" name="monitor" interval="2min"/></operations></primitive>"#
    )
}

fn controld() -> String {
    primitive("dlm", "ocf:pacemaker:controld", &[])
}

/// Returns the XML of the shared file system, and of its writer.
fn mounted_and_written(device: &str, kind: &str) -> String {
    let parameters = [
        ("device", device),
        ("directory", DIRECTORY),
        ("fstype", kind),
        ("options", locks::fsck::MOUNT_OPTION),
    ];
    primitive("files", "ocf:heartbeat:Filesystem", &parameters)
        + &primitive("writer", "systemd:writer", &[])
}

/// Returns the XML of a clone that starts these resources on each node, one after the other.
fn on_all_nodes(id: &str, resources: &str) -> String {
    format!(
        r#"<clone id="{id}"><meta_attributes id="{id}-meta"><nvpair id="{id}-interleave" name="interleave" value="true"/></meta_attributes>
        <group id="{id}-group">{resources}</group></clone>"#
    )
}

/// Returns the XML of the constraints by which one resource needs another on its node.
fn needs(user: &str, base: &str) -> String {
    format!(
        r#"<rsc_order id="{user}-after" first="{base}" then="{user}"/><rsc_colocation id="{user}-with" rsc="{user}" with-rsc="{base}" score="INFINITY"/>"#
    )
}

fn add(cluster: &Cluster, resources: &str, constraints: &str) -> Result {
    let xml = format!("<resources>{resources}</resources><constraints>{constraints}</constraints>");
    cluster.alpha().ask(&format!(
        "cibadmin --modify --allow-create --scope configuration --xml-text '<configuration>{xml}</configuration>'"
    ))?;
    Ok(())
}
