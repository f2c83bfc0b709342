//! Four applications with files are added without a word about those files. They get only the commands that the status prints, and
//! their data must then survive a loss of power.

use super::mirrored::{do_as_status_says, is_well, lose_power, running};
use crate::machines::{Result, guest::Guest, network, play::Stage, repeat::until};

/// The commands are run on the node that does not have the application. They get its address as `$at`, and a number as `$n`.
struct Application {
    name: &'static str,
    unit: &'static str,
    /// What makes the package's configuration serve the network. It runs on both nodes.
    prepare: &'static str,
    /// Has the application store something, and succeeds once that is acknowledged.
    store: &'static str,
    /// Succeeds if the application has it.
    find: &'static str,
}

const ALL: [Application; 4] = [
    Application {
        name: "mail",
        unit: "dovecot",
        prepare: "cp /usr/share/doc/systole/examples/mail-store/dovecot.conf /etc/dovecot/; install -d -o mail -g mail /srv/mail",
        store: r"(printf 'LHLO a\r\nMAIL FROM:<a@example.org>\r\nRCPT TO:<box%s@example.org>\r\nDATA\r\nSubject: kept\r\n\r\nkept\r\n.\r\nQUIT\r\n' $n; sleep 8) | busybox nc $at 24 | grep Saved",
        find: "curl -s -u box$n@example.org:open-sesame pop3://$at/1 | grep kept",
    },
    Application {
        name: "dhcp",
        unit: "dnsmasq",
        prepare: "printf 'dhcp-range=192.0.2.150,192.0.2.199,12h\\nno-ping\\nno-resolv\\ndhcp-broadcast\\n' >/etc/dnsmasq.d/lab.conf",
        store: "busybox udhcpc -qfnB -i eth0 -s /bin/true -x hostname:host$n -x 0x3d:0100000000000$n",
        find: "busybox nslookup -type=a host$n $at | grep 'Address: 192.0.2.1[5-9][0-9]$'",
    },
    Application {
        name: "print",
        unit: "cups",
        prepare: "printf 'Port 631\\nListen /run/cups/cups.sock\\nServerAlias *\\nDirtyCleanInterval 0\\nIdleExitTimeout 0\\n<Location />\\nAllow all\\n</Location>\\n\
                  <Policy default>\\n<Limit All>\\nOrder deny,allow\\n</Limit>\\n</Policy>\\n' >/etc/cups/cupsd.conf",
        store: "{ [ $n = 2 ] || { lpadmin -h $at -p paper -v file:/dev/null && cupsaccept -h $at paper; }; } && echo page | lp -h $at -d paper -H hold -U user$n",
        find: "lpstat -h $at -U user$n -o paper | grep user$n",
    },
    Application {
        name: "names",
        unit: "pdns",
        prepare: "printf 'launch=gsqlite3\\ngsqlite3-database=/var/lib/powerdns/pdns.db\\nlocal-port=5300\\nlocal-address=0.0.0.0\\nsecurity-poll-suffix=\\napi=yes\\napi-key=sesame\\n\
                  webserver-address=0.0.0.0\\nwebserver-allow-from=0.0.0.0/0\\n' >/etc/powerdns/pdns.conf; \
                  sqlite3 /var/lib/powerdns/pdns.db </usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql; chown -R pdns: /var/lib/powerdns",
        store: r#"curl -sf -H 'X-API-Key: sesame' -d "{\"name\":\"zone$n.\",\"kind\":\"Native\",\"nameservers\":[]}" $at:8081/api/v1/servers/localhost/zones"#,
        find: "curl -sf -H 'X-API-Key: sesame' $at:8081/api/v1/servers/localhost/zones/zone$n.",
    },
];

pub(in crate::machines) fn play(stage: &mut Stage) -> Result {
    let cluster = stage.cluster;
    let [alpha, beta] = &cluster.nodes;
    cluster.found("files")?;
    cluster.join(beta, "")?;
    cluster.add_bmcs()?;
    let all = || ALL.iter().zip((131..).map(network::address));
    let run = |client: &Guest, script: &str, (at, n)| {
        until(script, || client.ask(&format!("at={at} n={n}; {script}")))
    };
    for (it, at) in all() {
        cluster.on_both(|node| node.ask(it.prepare))?;
        alpha.types(&format!(
            "systole service add {} --unit {} --address {at} --yes --hold 0",
            it.name, it.unit
        ))?;
        run(beta, it.store, (at, 1))?;
        // The last problem may name only a part of what was written a moment ago.
        std::thread::sleep(std::time::Duration::from_secs(6));
        do_as_status_says(alpha, "LEAVE BEHIND")?;
    }
    is_well(alpha)?;
    stage.step("loss of power", |stage| {
        stage.same(
            "the applications run on alpha",
            ALL.map(|it| running(cluster, it.name).map(|it| it.0.name).ok()),
            [Some("alpha"); 4],
        );
        let expected = lose_power((alpha, beta), || {
            all().try_for_each(|(it, at)| run(beta, it.store, (at, 2)).map(drop))
        })?;
        // CUPS also notes its jobs in its configuration, and the last such change may not have been copied.
        until("the lost node has the newest files", || {
            beta.types("systole service files print --reset alpha")
        })?;
        is_well(alpha)?;
        for (it, at) in all() {
            let found = [1, 2].map(|n| alpha.attempt(&format!("at={at} n={n}; {}", it.find)).ok);
            stage.same(
                &format!(
                    "{} has what it stored before and after it got its mirror",
                    it.name
                ),
                found,
                [true; 2],
            );
        }
        Ok(expected)
    })
}
