//! Gives every check a reason to fail in a real cluster, behind the back of the record.

use super::{
    Stage,
    advice::REMEDIES,
    plan::{Chore, REMOTE},
    service::{CACHE, QUEUE, WEB},
    setup::NGINX_CONFIG,
};
use crate::beside::{
    data::{GUEST, on_guest},
    storms::plan::Node,
};

impl Stage<'_> {
    /// Returns the node whose loss will end the web server.
    pub(super) fn sabotage(&self) -> Result<Node, String> {
        let run = |node, line: String| self.cluster.side.run(node, &line).output(&line);
        let member = self.member()?;

        // A second machine has the address of a service.
        let address = format!("{}/32 dev lo", CACHE.address);
        run(
            REMOTE,
            format!("ip address add {address}; sleep 3; ip address delete {address}"),
        )?;

        // A confirmed write disappears.
        for client in self.clients {
            if let Some((database, write)) =
                client.database().zip(client.writer.acknowledged().first())
            {
                on_guest(self.lab(), || database.delete(write.number))
                    .map_err(|e| e.to_string())?;
            }
        }

        // A server's node forgets its connections, and the resets are lost.
        let forget = format!(
            "client=$(ss -Htn src {0} | awk '{{sub(/:.*/, \"\", $5); print $5; exit}}'); ip route add blackhole $client; \
             ss -K src {0} >/dev/null; ip route delete blackhole $client",
            CACHE.address
        );
        run(self.server(CACHE).ok_or("Redis does not run")?.0, forget)?;

        // A client fails without a fault of its service, and the cluster cannot know.
        let route = format!("blackhole {}", WEB.address);
        run(
            GUEST,
            format!("ip route add {route}; sleep 40; ip route delete {route}"),
        )?;

        // Something happens that the dry run has not announced.
        self.order(&format!("systole service move {QUEUE} --clear"), || {
            self.answer(
                member,
                &format!("systole service restart {WEB} --yes --hold 0"),
            );
        })?;

        // The advice to end a move is followed without the right to do so.
        self.do_chore(Chore::Move(WEB, REMOTE))?;
        self.follow_advice(member, &REMEDIES, "runuser -u nobody -- ");
        self.follow_advice(member, &REMEDIES, "");

        // No other node can start the web server, which *Spare* does not know.
        run(member, format!("echo nonsense >>{NGINX_CONFIG}"))?;
        Ok(self.server(WEB).ok_or("the web server does not run")?.0)
    }
}
