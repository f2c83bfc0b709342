//! The programs of a machine: the real shells of crmd and stonithd, and a supervisor's port. Each is a separate turmoil host, so
//! that it can be killed on its own.

use crate::{
    machine,
    network::{MachineId, SimulatedNetwork},
    world::{Order, Program, World},
};
use crmd::daemon::StartError;
use sim::actual_events::ActualEvent;
use std::{future::pending, time::Duration};
use tokio::time::sleep;
use transport::{config::Config, config::Ports, net::Network};

/// Interval between two checks whether a daemon may start.
const LOOK: Duration = Duration::from_millis(5);

/// Runs a machine's crmd. Starts it when the machine has power and its supervisor allows it, and runs it until it ends or the
/// harness kills it by dropping this task.
pub(crate) async fn crmd(world: World, own: MachineId) -> turmoil::Result {
    let config = may_start(&world, own, Program::Crmd).await;
    let place = world.lock().machines.get(own).map(|m| m.place());
    if let Some(place) = place {
        world.tell(&ActualEvent::Lives(place));
    }
    let machine = machine::for_crmd(&world, own);
    let started = crmd::daemon::Daemon::start_on(machine, &config).await;
    let reason = match started {
        Ok(daemon) => {
            let client = daemon.client();
            if let Some(machine) = world.lock().machines.get_mut(own) {
                machine.client = Some(client);
                machine.is_damaged = false;
            }
            let ending = daemon.run().await;
            format!("{ending:?}")
        }
        Err(error) => {
            judge(&world, own, &error);
            format!("it did not start: {error}")
        }
    };
    ended(&world, own, Program::Crmd, reason).await
}

/// Runs a machine's stonithd in the same way.
pub(crate) async fn stonithd(world: World, own: MachineId) -> turmoil::Result {
    let config = may_start(&world, own, Program::Stonithd).await;
    let machine = machine::for_stonithd(&world, own);
    let reason = match stonithd::Daemon::start_on(machine, &config).await {
        Ok(daemon) => daemon.broken().await,
        Err(error) => {
            world.violated(format!(
                "stonithd of node{} did not start: {error}",
                own + 1
            ));
            format!("it did not start: {error}")
        }
    };
    ended(&world, own, Program::Stonithd, reason).await
}

async fn may_start(world: &World, own: MachineId, program: Program) -> Config {
    loop {
        if let Some(config) = config(world, own, program) {
            return config;
        }
        sleep(LOOK).await;
    }
}

fn config(world: &World, own: MachineId, program: Program) -> Option<Config> {
    let now = turmoil::sim_elapsed()?;
    let world = world.lock();
    let machine = world.machines.get(own)?;
    let starts = match program {
        Program::Crmd => machine.crmd_starts,
        Program::Stonithd => machine.stonithd_starts,
    };
    let may = machine.on && starts.is_some_and(|at| at <= now);
    machine.config.clone().filter(|_| may)
}

async fn ended(world: &World, machine: MachineId, program: Program, reason: String) -> ! {
    world.lock().orders.push_back(Order::Ended {
        machine,
        program,
        reason,
    });
    pending().await
}

/// Reports a failed start as a violation, unless the disk is full or has just lost power, or the node waits for a copy of a
/// log that was damaged. In the end it has to be back all the same.
fn judge(world: &World, own: MachineId, error: &StartError) {
    let excused = {
        let world = world.lock();
        let waits = error.to_string().contains("there is no good copy");
        let machine = world.machines.get(own);
        machine.is_some_and(|m| m.disk.is_out() || m.disk.is_full() || m.is_damaged && waits)
    };
    if !excused {
        world.violated(format!("node{} did not start: {error}", own + 1));
    }
}

/// Runs the supervisor's port. It closes connections at once, which proves that the machine is up.
pub(crate) async fn supervisor(world: World, own: MachineId) -> turmoil::Result {
    let network = SimulatedNetwork::new(own, world.lock().wires.clone());
    while !world.lock().machines.get(own).is_some_and(|m| m.alive) {
        sleep(LOOK).await;
    }
    let address = crate::network::supervisor_address(own);
    let witness = network.listen((address, Ports::default().witness).into())?;
    while witness.accept().await.is_ok() {}
    Ok(())
}
