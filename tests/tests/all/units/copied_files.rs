//! The files that are named with `--copy` follow a service, and neither an older version nor a slip replaces a good one.

use tests::{Wait, assert_has, executable, hosts::Hosts};

const AGENT: &str = include_str!("../../../../agents/ocf/systole/files");
/// Logs the settings with which it starts.
const SERVICE: &str = "[Service]\nExecStartPre=/bin/sh -c 'cat /etc/shop/settings >>/run/lab/started'\nExecStart=/bin/sleep 4711\n";

struct Shop(Hosts);

impl Shop {
    /// The service runs on alpha. beta has other files at first, and gamma has none.
    fn up(test: &str) -> Option<Self> {
        let hosts = Hosts::boot(
            test,
            &executable(test)?,
            &[("lib/ocf/resource.d/systole/files", AGENT, 0o755)],
        )?;
        hosts.form_cluster("files");
        hosts.configure("");
        let units = super::Units(hosts);
        units.install("shop", SERVICE);
        let shop = Self(units.0);
        shop.0.on(
            "beta",
            "mkdir /etc/shop; cd /etc/shop; echo packaged >settings; touch default",
        );
        shop.0.on("alpha", "mkdir /etc/shop; cd /etc/shop; echo one >settings; echo sesame >key; chown nobody key; chmod 600 key; ln -s key link");
        shop.systole("alpha", "service add shop --agent systemd:shop --copy /etc/shop --copy-test '! grep broken /etc/shop/settings' --yes --hold 0");
        shop.has("beta gamma", "one");
        Some(shop)
    }

    fn systole(&self, node: &str, words: &str) -> String {
        self.0.on(node, &format!("systole {words}"))
    }

    fn edit(&self, node: &str, text: &str) {
        self.0.on(node, &format!("echo {text} >/etc/shop/settings"));
    }

    fn has(&self, nodes: &str, text: &str) {
        for node in nodes.split(' ') {
            let read = || self.0.sh(node, "cat /etc/shop/settings").text;
            Wait::USUAL.until_or_show(
                &format!("{node} has '{text}'"),
                || read().trim() == text,
                || read() + &self.status(node),
            );
        }
    }

    fn status(&self, node: &str) -> String {
        self.0.sh(node, "systole status").text
    }

    fn says(&self, node: &str, words: &str) {
        Wait::USUAL.until_or_show(
            words,
            || self.status(node).contains(words),
            || self.status(node),
        );
    }

    fn last_start(&self) -> String {
        self.0
            .on("beta", "tail -n 1 /run/lab/started")
            .trim()
            .to_owned()
    }
}

#[test]
fn changes_follow_the_service_unless_they_fail_its_test_and_can_be_undone() {
    let Some(shop) = Shop::up("copied files") else {
        return;
    };
    let listing = |node| shop.0.on(node, "cd /etc/shop; stat -c '%N %U %a' *");
    assert_eq!(listing("beta"), listing("alpha"));
    assert_has(
        &shop.0.on(
            "beta",
            "cat /var/lib/systole/files/shop-files/set-aside-*/etc/shop/settings",
        ),
        "packaged",
    );
    assert!(!shop.0.on("beta", "cibadmin --query").contains("sesame"));

    shop.edit("alpha", "two");
    shop.systole("alpha", "service move shop beta --yes --hold 0");
    assert_eq!(shop.last_start(), "two");
    assert_has(
        &shop.systole("gamma", "history"),
        "version 2 of the files of shop: /etc/shop/settings",
    );

    shop.edit("beta", "broken");
    shop.says("alpha", "they fail the test");
    shop.has("alpha gamma", "two");
    shop.systole("gamma", "service files shop --restore 1");
    shop.has("alpha beta gamma", "one");

    let own = "systole service set shop --meta local-files=/etc/shop/key --yes --hold 0";
    assert_has(&shop.0.sh("beta", own).text, "/etc/shop is copied whole");
    shop.systole(
        "beta",
        "service set shop --no-copy /etc/shop --yes --hold 0",
    );
    assert!(
        !shop
            .0
            .on("beta", "cibadmin --query --scope configuration")
            .contains("shop-files")
    );
    shop.has("alpha beta gamma", "one");
    shop.0.on("beta", own);
}

#[test]
#[ignore = "slow: it waits for the regular looks at the idle nodes"]
fn an_edit_on_an_idle_node_is_kept_until_a_person_settles_it() {
    let Some(shop) = Shop::up("edited copies") else {
        return;
    };
    shop.edit("beta", "mine");
    shop.edit("gamma", "slip");
    shop.edit("alpha", "two");
    shop.says("alpha", "changed on beta apart from the other nodes");
    shop.systole("alpha", "service files shop --reset gamma");
    shop.has("gamma", "two");

    shop.systole("alpha", "service move shop beta --yes --hold 0");
    shop.0.on("beta", "touch /etc/shop/new");
    Wait::USUAL.until_or_show(
        "the new file arrives",
        || shop.0.sh("alpha", "ls /etc/shop/new").code == Some(0),
        || shop.status("alpha"),
    );
    shop.has("beta", "mine");
    shop.has("alpha", "two");
    shop.systole("alpha", "service files shop --take beta");
    shop.has("alpha gamma", "mine");
    shop.says("alpha", "Nothing is wrong");
}

#[test]
#[ignore = "slow: it stops and starts nodes"]
fn a_node_that_was_away_catches_up_or_starts_with_older_files_that_do_not_spread() {
    let Some(shop) = Shop::up("outdated copies") else {
        return;
    };
    shop.systole("beta", "cluster stop");
    shop.edit("alpha", "two");
    shop.has("gamma", "two");
    shop.systole("alpha", "service stop shop --yes --hold 0");
    shop.systole("beta", "cluster start");
    shop.0
        .on("alpha", "crm_resource --move --resource shop --node beta");
    shop.systole("alpha", "service start shop --yes --hold 0");
    assert_eq!(shop.last_start(), "two");

    shop.systole("beta", "service move shop alpha --yes --hold 0");
    shop.systole("beta", "cluster stop");
    shop.edit("alpha", "three");
    shop.has("gamma", "three");
    shop.systole("alpha", "service stop shop --yes --hold 0");
    shop.systole("beta", "cluster start");
    shop.0
        .on("gamma", "rm /var/lib/systole/files/shop-files/versions/*");
    shop.systole("alpha", "cluster stop");
    shop.0
        .on("beta", "crm_resource --move --resource shop --node beta");
    shop.systole("beta", "service start shop --yes --hold 0");
    assert_eq!(shop.last_start(), "two");
    shop.says("beta", "beta lacks the newest files of shop");
    shop.has("gamma", "three");
    shop.systole("alpha", "cluster start");
    shop.has("alpha beta gamma", "three");
}
