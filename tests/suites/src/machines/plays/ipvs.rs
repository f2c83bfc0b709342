//! Runs `examples/load-balancer` on the kernel's IP Virtual Server, with two real servers outside the cluster.

use crate::machines::{
    Result,
    cluster::EXAMPLES,
    guest::Guest,
    network,
    play::{Expected, Stage},
    repeat::{Repeated, ensure, until},
    web,
};
use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, TcpListener},
};

/// As in the example: the service's address, and the real servers with the weights 100 and 50.
const ADDRESS: Ipv4Addr = network::address(100);
const HEAVY: u8 = 4;
const LIGHT: u8 = 5;
const REQUESTS: usize = 30;

pub(in crate::machines) fn play(stage: &mut Stage) -> Result<Expected> {
    let (cluster, alpha) = (stage.cluster, stage.cluster.alpha());
    let (_heavy, light) = (real_server(HEAVY)?, real_server(LIGHT)?);
    alpha.types("systole config show >before.xml")?;
    alpha.types(&format!(
        "cibadmin --modify --xml-file {EXAMPLES}/load-balancer/site.xml"
    ))?;
    until("the balancer answers", || web::server_at(ADDRESS))?;
    cluster.settle()?;
    is_balanced(stage, "requests are shared by weight")?;

    let director = alpha.ask("crm_resource --locate --quiet --resource table")?;
    let (first, second) = cluster.split(&director)?;
    first.types("systole service move balancer --yes")?;
    until("the balancer answers", || web::server_at(ADDRESS))?;
    is_balanced(stage, "and so they are after a move")?;
    has_no_table(stage, first)?;

    println!("a real server ends");
    drop(light.stop()?);
    until("the real server is removed", || {
        let table = table(second)?;
        ensure(!table.contains(&name(LIGHT)), table)
    })?;
    let only_heavy = BTreeMap::from([(name(HEAVY), REQUESTS)]);
    stage.same("a dead server gets no requests", shares()?, only_heavy);

    alpha.types("systole config apply --yes --overwrite before.xml")?;
    cluster.settle()?;
    has_no_table(stage, second)?;
    Ok(Expected::default())
}

fn name(number: u8) -> String {
    network::address(number).to_string()
}

fn real_server(number: u8) -> Result<Repeated<TcpListener>> {
    let listen = || Ok(TcpListener::bind((Ipv4Addr::UNSPECIFIED, 80))?);
    web::serve(network::add_host(number, ADDRESS, listen)?, name(number))
}

/// Returns how many requests each real server has answered.
fn shares() -> Result<BTreeMap<String, usize>> {
    let mut shares = BTreeMap::<String, usize>::new();
    for _ in 0..REQUESTS {
        *shares.entry(web::server_at(ADDRESS)?).or_default() += 1;
    }
    Ok(shares)
}

/// The kernel chooses by the connections that are open, so the shares are not exact.
fn is_balanced(stage: &mut Stage, what: &str) -> Result {
    let shares = shares()?;
    let [heavy, light] = [HEAVY, LIGHT].map(|number| shares.get(&name(number)));
    stage.check(what, light.is_some() && heavy > light, &shares);
    Ok(())
}

fn table(node: &Guest) -> Result<String> {
    node.ask("ipvsadm --save -n")
}

fn has_no_table(stage: &mut Stage, node: &Guest) -> Result {
    let what = format!("nothing is left in the table of {}", node.name);
    stage.same(&what, table(node)?, "");
    Ok(())
}
