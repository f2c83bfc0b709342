//! Takes a running WordPress to a pair with the tutorial's commands, and has it take orders through every kind of outage.

mod client;
mod server;

use super::mirrored::{self, is_well, lose_power, running};
use crate::machines::{
    Result, bmc,
    cluster::Cluster,
    guest::Guest,
    network,
    play::{Expected, Stage},
    repeat::{ensure, until},
};
use client::Customer;

const TUTORIAL: &str = include_str!("../../../../../docs/application.md");
const DIRECTORY: &str = "/var/lib/wordpress/wp-content";
/// A new node needs this file for the fence device.
const BMC_PASSWORD: &str = "/etc/systole/secrets/ipmi.password";
const LOSSES_OF_POWER: usize = 10;

type Event = fn(&mut Stage, &Customer) -> Result<Expected>;

pub(in crate::machines) fn play(stage: &mut Stage) -> Result {
    let cluster = stage.cluster;
    cluster.on_both(server::start_packages)?;
    server::install_shop(cluster.alpha())?;
    follow_tutorial(cluster)?;
    is_well(cluster.alpha())?;
    let customer = Customer::start();
    let once: [(&str, Event); 5] = [
        ("renewed certificate", renewal),
        ("full volume", full_volume),
        ("cut", cut),
        ("blackout", blackout),
        ("replaced node", replacement),
    ];
    let losses = [("loss of power", loss_of_power as Event); LOSSES_OF_POWER];
    for (name, event) in losses[..1].iter().chain(&once).chain(&losses[1..]) {
        stage.step(name, |stage| {
            let before = customer.taken().len();
            customer.is_served()?;
            let expected = event(stage, &customer)?;
            customer.is_served()?;
            is_well(cluster.alpha())?;
            stage.same(
                "no acknowledged order or upload is missing",
                customer.missing(before)?,
                [0; 0],
            );
            Ok(expected)
        })?;
    }
    let what = format!(
        "none of {} acknowledged orders and uploads is missing",
        customer.taken().len()
    );
    stage.same(&what, customer.missing(0)?, [0; 0]);
    Ok(())
}

/// Returns the commands of the page as they are written.
fn commands() -> Vec<String> {
    let blocks = TUTORIAL
        .split("```sh\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    String::from_iter(blocks)
        .replace("\\\n", "")
        .lines()
        .map(str::to_owned)
        .collect()
}

/// The additions answer the commands' questions, and fit the guests' BMCs, version of PHP and speed.
fn follow_tutorial(cluster: &Cluster) -> Result {
    let [alpha, beta] = &cluster.nodes;
    let [init, start, token, _, start_too, fence, database, shop] = &commands()[..] else {
        return Err("the tutorial must have eight commands".into());
    };
    alpha.types(init)?;
    alpha.types(start)?;
    beta.ask(&alpha.ask(&format!("{token} 2>/dev/null"))?)?;
    beta.types(start_too)?;
    alpha.types(&format!("echo {} | {fence} -o cipher=3", bmc::PASSWORD))?;
    alpha.types(&format!("{database} --yes"))?;
    let php = alpha.ask("cd /lib/systemd/system; basename php*-fpm.service .service")?;
    alpha.types(&format!(
        "{} --yes {}",
        shop.replace("php8.2-fpm", &php),
        mirrored::FOR_GUESTS
    ))
}

fn loss_of_power(stage: &mut Stage, customer: &Customer) -> Result<Expected> {
    lose_power(running(stage.cluster, "shop")?, || customer.is_served())
}

/// The certificate must be the one that clients get after the next failover.
fn renewal(stage: &mut Stage, _: &Customer) -> Result<Expected> {
    let (active, standby) = running(stage.cluster, "shop")?;
    server::issue_certificate(active, 2)?;
    until("the other node has the certificate", || {
        standby.ask("test -s /etc/letsencrypt/archive/shop/cert2.pem && readlink /etc/letsencrypt/live/shop/cert.pem | grep cert2")
    })?;
    Ok(Expected::default())
}

fn serves_renewed_certificate(stage: &mut Stage, node: &Guest) -> Result {
    let shown = until("TLS answers", || {
        node.ask(&format!(
            "curl -skv https://{}/wp-content/ 2>&1 | grep subject:",
            client::ADDRESS
        ))
    })?;
    stage.check(
        "clients get the renewed certificate",
        shown.contains("shop-2"),
        shown,
    );
    Ok(())
}

fn full_volume(stage: &mut Stage, customer: &Customer) -> Result<Expected> {
    let (active, _) = running(stage.cluster, "shop")?;
    active.types(&format!("cd {DIRECTORY}; fallocate -l $(($(df --output=avail . | tail -1) - 100))K filler; cat /dev/zero >>filler; true"))?;
    mirrored::do_as_status_says(active, "% full")?;
    customer.is_served()?;
    let grown = until("the mirror has grown", || {
        active.ask("systole service list | grep 'of 128 MiB used'")
    })?;
    println!("{grown}");
    Ok(Expected::default())
}

/// The node that is cut off reaches no BMC, so the other one wins.
fn cut(stage: &mut Stage, customer: &Customer) -> Result<Expected> {
    let (active, standby) = running(stage.cluster, "shop")?;
    let (boot_id, shots) = (active.boot_id()?, active.hardware.shots()?);
    customer.is_served()?;
    network::unplug(active.name)?;
    until("the node is switched off", || {
        ensure(active.hardware.shots()? > shots, "it runs")
    })?;
    network::plug(active.name)?;
    active.boots_after(&boot_id)?;
    serves_renewed_certificate(stage, standby)?;
    Ok(Expected {
        booted: vec![active.name],
        fenced: vec![active.name],
        shot: vec![active.name],
    })
}

fn blackout(stage: &mut Stage, _: &Customer) -> Result<Expected> {
    let cluster = stage.cluster;
    cluster.on_both(|node| node.hardware.switch_off())?;
    cluster.on_both(|node| node.hardware.switch_on())?;
    Ok(Expected {
        booted: cluster.nodes.iter().map(|node| node.name).collect(),
        ..Expected::default()
    })
}

/// The service's node dies, and comes back with nothing but the packages. It follows the manual's steps for a dead node.
fn replacement(stage: &mut Stage, customer: &Customer) -> Result<Expected> {
    let (dead, survivor) = running(stage.cluster, "shop")?;
    dead.ask("systemctl disable systole; sync")?;
    let expected = lose_power((dead, survivor), || customer.is_served())?;
    dead.types(&format!(
        "rm -rf /etc/systole /var/lib/systole* /var/lib/pacemaker/*/* /var/lib/mysql.* /var/lib/mysql/* {DIRECTORY}/../.systole-set-aside \
         /etc/letsencrypt /etc/wordpress/config-* /etc/nginx/sites-*/shop"
    ))?;
    until("the dead node is removed", || {
        survivor.types(&format!("systole cluster leave --node {}", dead.name))
    })?;
    dead.ask(&survivor.ask("systole cluster token 2>/dev/null")?)?;
    dead.types("systemctl enable systole; systole cluster start")?;
    let password = survivor.ask(&format!("cat {BMC_PASSWORD}"))?;
    dead.ask(&format!(
        "umask 077; mkdir -p $(dirname {BMC_PASSWORD}); echo {password} >{BMC_PASSWORD}; sync"
    ))?;
    Ok(expected)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_tutorial_needs_eight_commands() {
        let commands = super::commands();
        assert_eq!(commands.len(), 8, "{commands:?}");
        assert!(commands[7].contains(&format!("--address {} ", super::client::ADDRESS)));
    }
}
