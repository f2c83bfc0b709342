//! Suggests the type of fence device that fits each machine.

use proto::fencing::Machine;
use std::collections::BTreeMap;

/// Providers: a word in the firmware's vendor or product name, a description, and the fitting device type.
const PROVIDERS: [(&str, &str, &str); 7] = [
    ("Hetzner", "a server in the Hetzner Cloud", "hetzner-cloud"),
    ("VMware", "a VMware virtual machine", "fence_vmware_rest"),
    ("Amazon", "an Amazon EC2 instance", "fence_aws"),
    ("Google", "a Google Cloud instance", "fence_gce"),
    (
        "Microsoft",
        "an Azure or Hyper-V virtual machine",
        "fence_azure_arm",
    ),
    ("OpenStack", "an OpenStack instance", "fence_openstack"),
    ("Alibaba", "an Alibaba Cloud instance", "fence_aliyun"),
];

/// The advice for one kind of machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Advice {
    /// What kind of machine it is.
    what: &'static str,
    /// The arguments for `systole fence setup`.
    next: &'static str,
}

fn advice(machine: &Machine) -> Advice {
    let model = format!("{} {}", machine.vendor, machine.product);
    let provider = PROVIDERS.iter().find(|(word, ..)| model.contains(word));
    let (what, next) = match provider {
        _ if machine.has_controller => (
            "a machine with a management controller (BMC), which can prove that the machine is off",
            "ipmi -o username=USER",
        ),
        Some((_, what, kind)) if machine.is_virtual || *kind == "hetzner-cloud" => (*what, *kind),
        _ if machine.is_virtual => (
            "a virtual machine; its hypervisor can prove that it is off, if you can log in there",
            "ssh -o hypervisor=HOST -o identity_file=KEY",
        ),
        _ if machine.is_rented => (
            "a dedicated Hetzner server",
            "hetzner-robot -o username=USER --map 'NODE:SERVERNUMBER;…'",
        ),
        _ => (
            "a machine without built-in means of fencing; use switched power outlets, or whatever its rack offers",
            "fence_apc_snmp -o ip=ADDRESS --map 'NODE:OUTLET;…'",
        ),
    };
    Advice { what, next }
}

/// Lists the machines, then the command for each kind.
pub(super) fn lines(machines: &[Machine]) -> Vec<String> {
    let mut kinds: BTreeMap<Advice, Vec<&str>> = BTreeMap::new();
    let mut lines: Vec<String> = Vec::new();
    for machine in machines {
        let node = machine.node.as_str();
        if !machine.problem.is_empty() {
            lines.push(format!("{node}: unknown ({})", machine.problem));
            continue;
        }
        kinds.entry(advice(machine)).or_default().push(node);
        let name = format!("{} {}", machine.vendor, machine.product);
        let controller = match machine.controller.as_str() {
            "" => String::new(),
            address => format!(", its BMC is at {address}"),
        };
        let name = match name.trim() {
            "" => "its vendor and model are unknown",
            name => name,
        };
        lines.push(format!("{node}: {name}{controller}"));
    }
    for (advice, nodes) in kinds {
        lines.push(format!(
            "\n{}: {}.\n   -> systole fence setup {}",
            nodes.join(", "),
            advice.what,
            advice.next
        ));
    }
    lines.push(
        "\nNodes with a shared disk can also use sbd or fence_scsi: docs/shared-storage.md"
            .to_owned(),
    );
    lines.push(
        "What each type needs and proves: docs/fencing.md; stonith_admin --metadata --agent TYPE"
            .to_owned(),
    );
    lines
}

/// Returns the map of nodes to the addresses of their management controllers, or `None` if not all are known.
pub(super) fn controllers(machines: &[Machine], nodes: &[String]) -> Option<String> {
    let address = |node: &String| {
        let machine = machines.iter().find(|m| m.node == *node)?;
        let address = Some(&machine.controller).filter(|address| !address.is_empty())?;
        Some(format!("{node}:{address}"))
    };
    let all: Option<Vec<String>> = nodes.iter().map(address).collect();
    Some(all?.join(";"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    fn machine(node: &str, vendor: &str, product: &str) -> Machine {
        Machine {
            node: node.to_owned(),
            vendor: vendor.to_owned(),
            product: product.to_owned(),
            ..Machine::default()
        }
    }

    #[test]
    fn each_machine_gets_what_fits() {
        let mut bmc = machine("alpha", "Dell Inc.", "PowerEdge R650");
        bmc.has_controller = true;
        bmc.controller = "192.0.2.11".to_owned();
        let mut kvm = machine("beta", "QEMU", "Standard PC");
        kvm.is_virtual = true;
        let cloud = machine("gamma", "Hetzner", "vServer");
        let mut rented = machine("delta", "ASUS", "");
        rented.is_rented = true;
        let mut away = machine("zeta", "", "");
        away.problem = "no answer within 10 s".to_owned();
        let all = [bmc, kvm, cloud, rented, machine("eta", "", ""), away];
        expect![[r#"
            alpha: Dell Inc. PowerEdge R650, its BMC is at 192.0.2.11
            beta: QEMU Standard PC
            gamma: Hetzner vServer
            delta: ASUS
            eta: its vendor and model are unknown
            zeta: unknown (no answer within 10 s)

            delta: a dedicated Hetzner server.
               -> systole fence setup hetzner-robot -o username=USER --map 'NODE:SERVERNUMBER;…'

            alpha: a machine with a management controller (BMC), which can prove that the machine is off.
               -> systole fence setup ipmi -o username=USER

            eta: a machine without built-in means of fencing; use switched power outlets, or whatever its rack offers.
               -> systole fence setup fence_apc_snmp -o ip=ADDRESS --map 'NODE:OUTLET;…'

            gamma: a server in the Hetzner Cloud.
               -> systole fence setup hetzner-cloud

            beta: a virtual machine; its hypervisor can prove that it is off, if you can log in there.
               -> systole fence setup ssh -o hypervisor=HOST -o identity_file=KEY

            Nodes with a shared disk can also use sbd or fence_scsi: docs/shared-storage.md
            What each type needs and proves: docs/fencing.md; stonith_admin --metadata --agent TYPE"#]]
        .assert_eq(&lines(&all).join("\n"));
        let names = ["alpha", "beta"].map(str::to_owned);
        assert_eq!(controllers(&all, &names), None);
        assert_eq!(
            controllers(&all, &names[..1]).as_deref(),
            Some("alpha:192.0.2.11")
        );
    }
}
