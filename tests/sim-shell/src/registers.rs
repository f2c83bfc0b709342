//! Clients that use the configuration as registers with compare-and-set: each reads it at any member, and sends a patch that
//! applies only to the version it has read. Their history is for `tests/sim-shell/checker`, which decides whether it is linearizable.

use crate::{network::MachineId, users, world::World};
use cib::{Element, patch};
use protocol::request::{CibChange, RefusalKind, Request, Response};
use sim::configuration::change;
use std::time::Duration;
use tokio::time::sleep;

const REGISTERS: u64 = 3;

/// Returns the request that creates the registers, all 0.
pub(crate) fn create() -> Request {
    let pair = |n| format!(r#"<nvpair id="register-{n}" name="register-{n}" value="0"/>"#);
    let pairs: String = (0..REGISTERS).map(pair).collect();
    let set = format!(r#"<cluster_property_set id="registers">{pairs}</cluster_property_set>"#);
    change("modify", "crm_config", set)
}

/// Runs a client until the run ends. Each operation is a line: `CALLED RETURNED OUTCOME EPOCH REGISTER VALUE READ…`.
pub(crate) async fn use_them(world: World, client: u64) {
    for value in (1..).map(|number| 10 * number + client) {
        sleep(Duration::from_millis(world.draw(0..=150))).await;
        let (works, machines) = {
            let world = world.lock();
            (world.formed && !world.quiet, world.machines.len() as u64)
        };
        let [reads, writes] = [(); 2].map(|()| world.draw(0..=machines - 1) as MachineId);
        let register = world.draw(0..=REGISTERS - 1);
        let read = users::client(&world, reads)
            .filter(|_| works)
            .map(|c| c.document());
        let Some((seen, request)) = read.and_then(|read| compare_and_set(&read, register, value))
        else {
            continue;
        };
        let called = now_us();
        let outcome = match users::ask(&world, writes, request).await {
            Some(Response::Cib { .. }) => "set",
            Some(Response::Refused(refusal)) if refusal.kind == RefusalKind::OldVersion => {
                "refused"
            }
            _ => "unknown",
        };
        let (epoch, values) = seen;
        let line = format!(
            "{called} {} {outcome} {epoch} {register} {value} {values}",
            now_us()
        );
        world
            .lock()
            .history
            .iter_mut()
            .for_each(|history| history.push(line.clone()));
    }
}

fn now_us() -> u128 {
    turmoil::sim_elapsed().unwrap_or_default().as_micros()
}

/// Returns the epoch and the values in a document, and the patch that sets a register in exactly that version.
fn compare_and_set(read: &Element, register: u64, value: u64) -> Option<((u64, String), Request)> {
    let pair = |n| read.find_id(&format!("register-{n}"))?.attr("value");
    let values: Vec<&str> = (0..REGISTERS).map(pair).collect::<Option<_>>()?;
    let epoch: u64 = read.attr("epoch")?.parse().ok()?;
    let mut wanted = read.clone().with_attr("epoch", (epoch + 1).to_string());
    let options = wanted.child_mut("configuration")?.child_mut("crm_config")?;
    let (id, mut pairs) = (
        format!("register-{register}"),
        options.children_mut().flat_map(Element::children_mut),
    );
    let pair = pairs.find(|pair| pair.id() == Some(&id))?;
    drop(pairs);
    pair.set_attr("value", value.to_string());
    let style = patch::Style {
        digest: false,
        ..patch::Style::EXACT
    };
    let request = Request::Cib(CibChange {
        action: "patch".to_owned(),
        section: None,
        xpath: None,
        xml: patch::diff(read, &wanted, style)?.to_xml_compact(),
        allow_create: false,
        origin: "root/sim".to_owned(),
    });
    Some(((epoch, values.join(" ")), request))
}
