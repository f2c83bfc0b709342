//! Debian's pcs and pcsd build a fenced pair with a web server, which survives a power loss. They then change and destroy the cluster.

use crate::machines::{
    Result,
    cluster::Cluster,
    guest::Guest,
    play::{Expected, Stage},
    repeat::{ensure, until},
    web,
};

pub(in crate::machines) fn play(stage: &mut Stage) -> Result<Expected> {
    let cluster = stage.cluster;
    cluster.on_both(|node| prepare(cluster, node))?;
    pcs(cluster, "host auth alpha beta -u hacluster -p open-sesame")?;
    set_up(cluster)?;
    for node in &cluster.nodes {
        let pairs = Cluster::ipmi_parameters(node).map(|(name, value)| format!("{name}={value}"));
        let (name, pairs) = (node.name, pairs.join(" "));
        pcs(
            cluster,
            &format!("stonith create fence-{name} fence_ipmilan {pairs}"),
        )?;
    }
    let address = web::ADDRESS;
    pcs(
        cluster,
        &format!("resource create address ocf:heartbeat:IPaddr2 ip={address} --group web"),
    )?;
    pcs(cluster, "resource create server systemd:nginx --group web")?;
    web::node()?;
    cluster.settle()?;
    stage.finds_nothing_wrong();

    let lost = lose_power(stage)?;
    add_and_remove_gamma(stage)?;

    pcs(cluster, "cluster stop --all")?;
    let served = web::server_at(address).ok();
    stage.same("nothing serves after stop --all", served, None);
    pcs(cluster, "cluster start --all --wait=600")?;
    web::node()?;
    cluster.settle()?;

    pcs(cluster, "cluster destroy --all")?;
    set_up(cluster)?;
    let resources = cluster.alpha().ask("cibadmin --query --scope resources")?;
    stage.same(
        "a cluster after destroy is empty",
        resources,
        "<resources/>",
    );
    Ok(Expected {
        booted: vec![lost],
        ..Expected::default()
    })
}

fn prepare(cluster: &Cluster, node: &Guest) -> Result {
    node.boot_id()?;
    node.install(&cluster.debs.new)?;
    // By default, pcsd starts ten processes on each node, and all nodes share this machine.
    node.ask("echo PCSD_WORKER_COUNT=1 >>/etc/default/pcsd")?;
    node.types("echo hacluster:open-sesame | chpasswd && systemctl enable --now pcsd")
}

fn pcs(cluster: &Cluster, words: &str) -> Result {
    cluster.alpha().types(&format!("pcs {words}"))
}

fn set_up(cluster: &Cluster) -> Result {
    let ms = cluster.stall_tolerance().map(cib::value::duration_ms);
    let token = ms.flatten().map(|ms| format!(" totem token={ms}"));
    let token = token.unwrap_or_default();
    pcs(
        cluster,
        &format!("cluster setup pair alpha beta{token} --enable"),
    )?;
    pcs(cluster, "cluster start --all --wait=600")
}

/// Returns the name of the node that has lost its power.
fn lose_power(stage: &mut Stage) -> Result<&'static str> {
    let cluster = stage.cluster;
    let (lost, other) = cluster.split(&web::node()?)?;
    let boot_id = lost.boot_id()?;
    println!("{} loses its power", lost.name);
    lost.hardware.switch_off()?;
    until(&format!("{} serves", other.name), || {
        ensure(web::server_at(web::ADDRESS)? == other.name, "it does not")
    })?;
    lost.hardware.switch_on()?;
    lost.boots_after(&boot_id)?;
    cluster.settle()?;
    stage.same("the lost node was fenced", cluster.fenced()?, [lost.name]);
    until("pcsd answers", || lost.ask("systemctl is-active pcsd"))?;
    Ok(lost.name)
}

fn add_and_remove_gamma(stage: &mut Stage) -> Result {
    let cluster = stage.cluster;
    let members = || {
        cluster
            .alpha()
            .ask("crm_node --list | cut -d ' ' -f 2,3 | sort | xargs")
    };
    prepare(cluster, cluster.gamma()?)?;
    pcs(cluster, "host auth gamma -u hacluster -p open-sesame")?;
    pcs(cluster, "cluster node add gamma --start --wait=600")?;
    stage.same(
        "gamma is added",
        members()?,
        "alpha member beta member gamma member",
    );
    pcs(cluster, "cluster node remove gamma")?;
    stage.same("gamma is removed", members()?, "alpha member beta member");
    cluster.gamma()?.hardware.switch_off()
}
