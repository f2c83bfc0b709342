//! The nodes try what they would need to take a unit over, and a failure names its cause.

use super::Units;
use tests::{Wait, assert_has, executable, hosts::Hosts};

const SHOP: &str = "[Unit]\nRequires=queue.service\nAfter=queue.service\n\
    [Service]\nUser=daemon\nEnvironmentFile=/etc/shop.env\nExecStart=/usr/local/shop 4711\n";
const QUEUE: &str =
    "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c 'test ! -e /run/broken'\n";

/// Each way to spoil beta, its repair, and the cause that the status names.
const SPOILERS: [[&str; 3]; 4] = [
    [
        "mv /etc/shop.env /etc/shop.old",
        "mv /etc/shop.old /etc/shop.env",
        "the environment file /etc/shop.env of shop.service is missing",
    ],
    [
        "chmod -x /usr/local/shop",
        "chmod +x /usr/local/shop",
        "the program /usr/local/shop is not executable",
    ],
    [
        "sed -i s/^daemon:/demon:/ /etc/passwd",
        "sed -i s/^demon:/daemon:/ /etc/passwd",
        "the user daemon of shop.service is missing",
    ],
    [
        "systemctl mask --runtime queue",
        "systemctl unmask --runtime queue",
        "shop.service requires queue.service, and the unit queue.service is masked",
    ],
];

#[test]
#[ignore = "needs hosts with systemd"]
fn a_spare_is_tried_and_a_failure_names_its_cause() {
    let test = "the trial of a spare";
    let files = [
        ("lib/systemd/system/shop.service", SHOP, 0o644),
        ("lib/systemd/system/queue.service", QUEUE, 0o644),
    ];
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &files))
    else {
        return;
    };
    hosts.form_cluster("spares");
    hosts.configure("");
    let units = Units(hosts);
    units.everywhere("touch /etc/shop.env; mkdir -p /usr/local; cp /bin/sleep /usr/local/shop");
    let hosts = &units.0;
    hosts.on(
        "alpha",
        "systole service add web --agent systemd:shop --yes --hold 0",
    );
    hosts.on("alpha", "crm_resource --ban -r web -N gamma");
    // No resource could go to gamma, so it may lack anything.
    hosts.on("gamma", "rm /etc/shop.env");
    let systole = |words: &str| hosts.sh("alpha", &format!("systole {words}"));
    let shows = |words: &str| {
        let status = || systole("status").text;
        Wait::USUAL.until_or_show(words, || status().contains(words), status);
    };
    for [spoil, repair, cause] in SPOILERS {
        hosts.on("beta", spoil);
        shows(&format!("beta could NOT take over web: {cause}."));
        shows("NOT everything survives the loss of alpha");
        systole("compare").ends(1, &[cause]);
        systole("explain web --if 'node-fail alpha'").ends(0, &["web does not run", cause]);
        systole("service move web beta --yes").ends(107, &[cause, "--force"]);
        hosts.on("beta", repair);
        shows("everything would keep running");
    }
    assert!(!systole("status").text.contains("take over web"));

    units.everywhere("install -D -o daemon -m 600 /dev/null /var/lib/shop/orders");
    hosts.on("beta", "chown root /var/lib/shop/orders");
    shows("other owners or permissions than alpha for /var/lib/shop/orders");

    units.everywhere("echo BACKEND=stock.test >/etc/shop.env");
    hosts.on("alpha", "echo '192.0.2.77 stock.test' >>/etc/hosts");
    shows("it lacks stock.test in the file /etc/hosts, which alpha has");
    systole("service move web beta --dry-run").ends(0, &["stock.test"]);

    // Once it has stopped, nothing keeps the service on alpha.
    let prefers = "<rsc_location id='prefers' rsc='web' node='beta' score='1'/>";
    hosts.on(
        "alpha",
        &format!("cibadmin -C -o constraints -X \"{prefers}\""),
    );
    hosts.on("beta", SPOILERS[1][0]);
    systole("service restart web --yes")
        .ends(107, &[SPOILERS[1][2], "it would start on that node"]);
    hosts.on("beta", SPOILERS[1][1]);
    hosts.on("alpha", "cibadmin -D -X '<rsc_location id=\"prefers\"/>'");

    hosts.on(
        "alpha",
        "cp /bin/sleep /usr/local/new && mv /usr/local/new /usr/local/shop",
    );
    shows("web still runs the old /usr/local/shop on alpha");
    shows("systole service restart web");

    hosts.on("alpha", "systemctl kill --signal=SEGV shop");
    shows("SIGSEGV has killed its server");
    units.rest();
    hosts.on("beta", "touch /run/broken");
    let moved = systole("service move web beta --yes").text;
    assert_has(&moved, "it needs queue.service, which has failed");
}
