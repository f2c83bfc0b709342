//! A shared disk from Linux's iSCSI target on the third guest, which is no member, and a service that writes to it.
//!
//! Each node writes a rising number into a sector of its own. Before its first write, it notes the number of the other node. If
//! that number is still the same later, no write of the other has followed. This needs no clock.

use super::{
    Result,
    cluster::Cluster,
    guest::Guest,
    network,
    repeat::{ensure, until},
};

const TARGET: &str = "iqn.2003-01.org.example:disks";
const PORT: u16 = 3260;
/// The file behind the disk.
const FILE: &str = "/root/disk";

/// Options of `systole fence setup` that give an agent in Python enough time in an emulated guest.
pub(super) const PATIENT: &str =
    "--timeout 2min -o pcmk_monitor_timeout=2min -o pcmk_list_timeout=2min";

const UNIT: &str = "[Service]\nExecStart=/bin/sh /root/writer";

/// Returns the path of the disk on the nodes.
pub(super) fn disk() -> String {
    let portal = network::address(3);
    format!("/dev/disk/by-path/ip-{portal}:{PORT}-iscsi-{TARGET}-lun-0")
}

/// Boots the target, connects both nodes to its disk, and installs the writer.
pub(super) fn set_up(cluster: &Cluster) -> Result {
    cluster.gamma()?.boot_id()?;
    let mut lines = vec![format!("/iscsi create {TARGET}")];
    lines.extend(
        cluster
            .nodes
            .iter()
            .map(|node| format!("/iscsi/{TARGET}/tpg1/acls create {TARGET}-{}", node.name)),
    );
    lines.push(format!("/backstores/fileio create disk {FILE} 8M"));
    lines.push(format!(
        "/iscsi/{TARGET}/tpg1/luns create /backstores/fileio/disk"
    ));
    cluster.gamma()?.ask(
        "modprobe configfs && mount -t configfs none /sys/kernel/config; mkdir -p /etc/target/pr",
    )?;
    cluster
        .gamma()?
        .types(&format!("echo '{}\nexit' | targetcli", lines.join("\n")))?;
    cluster.on_both(|node| connect(node, cluster.split(node.name)?.1))?;
    let alpha = cluster.alpha();
    // An emulated guest needs many seconds to start a fence agent.
    alpha.types("crm_attribute -n priority-fencing-delay -v 3min")?;
    alpha.types("crm_attribute -n stonith-timeout -v 3min")?;
    alpha.types("crm_attribute -t op_defaults -n timeout -v 2min")?;
    alpha.types("crm_attribute -t rsc_defaults -n resource-stickiness -v 100")
}

fn connect(node: &Guest, other: &Guest) -> Result {
    let (name, portal, data) = (node.name, network::address(3), disk());
    node.types(&format!(
        "echo InitiatorName={TARGET}-{name} >/etc/iscsi/initiatorname.iscsi && \
         iscsiadm -m node -T {TARGET} -p {portal}:{PORT},1 -o new && \
         iscsiadm -m node -o update -n node.startup -v automatic && systemctl enable --now iscsid open-iscsi"
    ))?;
    let (own, others) = (sector(node), sector(other));
    let script = format!(
        "dd if={data} iflag=direct skip={others} count=1 of=/run/writer.saw\n\
         while sleep 1; do n=$((n+1)); echo $n | dd of={data} oflag=direct seek={own} conv=sync,nocreat status=none || \
         touch /run/writer.refused; done"
    );
    node.ask(&format!(
        "echo '{script}' >/root/writer && echo '{UNIT}' >/etc/systemd/system/writer.service && sync"
    ))?;
    until("the disk is there", || node.ask(&format!("ls {data}"))).map(drop)
}

/// Starts the writer. Returns its node, and the other one.
pub(super) fn add_writer(cluster: &Cluster) -> Result<(&Guest, &Guest)> {
    let (alpha, xml) = (
        cluster.alpha(),
        r#"<primitive id="writer" class="systemd" type="writer"><operations><op id="writer-monitor" name="monitor" interval="2min"/></operations></primitive>"#,
    );
    alpha.types(&format!(
        "cibadmin --create -o resources --xml-text '{xml}'"
    ))?;
    cluster.settle()?;
    let nodes = cluster.split(&alpha.ask("crm_resource --locate -Q -r writer")?)?;
    prefer(cluster, nodes.1)?;
    writes(cluster, nodes.0)?;
    Ok(nodes)
}

/// Lets this node win when the two lose each other. Otherwise the one with the writer would, and nothing would move.
pub(super) fn prefer(cluster: &Cluster, node: &Guest) -> Result {
    let xml = r#"<primitive id="weight" class="ocf" provider="systole" type="Dummy"><meta_attributes id="weight-meta"><nvpair id="weight-priority" name="priority" value="10"/></meta_attributes><operations><op id="weight-monitor" name="monitor" interval="2min"/></operations></primitive>"#;
    let place = format!(
        r#"<rsc_location id="weight-place" rsc="weight" node="{}" score="INFINITY"/>"#,
        node.name
    );
    for (section, xml) in [("resources", xml), ("constraints", &place)] {
        node.ask(&format!(
            "cibadmin --modify --allow-create -o {section} --xml-text '{xml}'"
        ))?;
    }
    cluster.settle()
}

/// Waits until another write of this node has reached the disk.
pub(super) fn writes(cluster: &Cluster, node: &Guest) -> Result {
    let before = last_write(cluster, node)?;
    until(&format!("{} writes", node.name), || {
        ensure(last_write(cluster, node)? != before, "it does not")
    })
}

/// Returns the number of a node's last write, as the target has it.
pub(super) fn last_write(cluster: &Cluster, node: &Guest) -> Result<String> {
    let sector = sector(node);
    cluster.gamma()?.ask(&format!(
        "dd if={FILE} skip={sector} count=1 status=none | tr -d '\\0'"
    ))
}

/// Returns the number of the other node's last write before this node's first.
pub(super) fn last_write_before(node: &Guest) -> Result<String> {
    node.ask("tr -d '\\0' </run/writer.saw")
}

/// Cuts a node off from the other one until it boots, but not from its disks. Returns the number of its last write so far.
pub(super) fn cut_from_members(cluster: &Cluster, node: &Guest) -> Result<String> {
    let rule = format!("tcp sport != {{ 22, {PORT} }} tcp dport != {{ 22, {PORT} }} drop");
    let [input, output] = ["input", "output"]
        .map(|hook| format!("chain {hook} {{ type filter hook {hook} priority 0; {rule}; }};"));
    node.types(&format!("sync; nft 'table ip cut {{ {input} {output} }}'"))?;
    last_write(cluster, node)
}

fn sector(node: &Guest) -> u8 {
    node.hardware.number()
}
