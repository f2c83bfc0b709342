//! The web page: who gets in and what they may do, and every view in a browser.

use super::{Lab, assert_has, night, others};
use std::{fs, path::Path, process::Command, time::Duration};
use tests::{Ended, cluster::eventually, run};

/// `openssl passwd -6 -salt systole sesame`.
const SESAME: &str = "$6$systole$4W4b9eKNspp/ULL9jla98LYM3Q.bSNd16EKsG1HDaWFgXP61bbF5el9m8EJQbAP3GehvaVig.0pF4wMGVs3EY0";

/// Serves the page on a node. Its accounts exist only there: ann and bob are in haclient, eve is not.
fn serve(lab: &Lab, node: &str) -> String {
    let accounts = format!(
        "cd /run/node && cp /etc/passwd /etc/group . && : > shadow && chmod 600 shadow && id=59000 &&
         for user in ann bob eve; do
             id=$((id + 1)); echo $user:x:$id:$id::/:/bin/false >> passwd; echo $user':{SESAME}:20000::::::' >> shadow
         done &&
         sed -i '/^haclient:/s/[^:]*$/ann,bob/' group &&
         for file in passwd group shadow; do mount --bind $file /etc/$file; done"
    );
    lab.on(node, &accounts);
    lab.configure_node(node, "[web]");
    let number = 1 + tests::cluster::NODES
        .iter()
        .position(|n| *n == node)
        .unwrap();
    let url = format!("https://192.0.2.{number}:5564");
    eventually("the page is served", || {
        lab.lab.sh("guest1", &format!("curl -ksf {url}/login")).code == Some(0)
    });
    url
}

fn lab_with_haclient(test: &str) -> Option<Lab> {
    if !fs::read_to_string("/etc/group")
        .unwrap()
        .contains("\nhaclient:")
    {
        println!("skipped: {test}: it needs the group haclient");
        return None;
    }
    Lab::up(test)
}

/// Somebody with curl on the guest.
struct Visitor<'a> {
    lab: &'a Lab,
    url: &'a str,
    name: &'a str,
}

impl Visitor<'_> {
    /// Returns headers and body.
    fn curl(&self, path: &str, options: &str) -> String {
        let Self { url, name, .. } = self;
        let jar = format!("-b /tmp/{name}.jar -c /tmp/{name}.jar");
        self.lab.on(
            "guest1",
            &format!("curl -ksi {jar} {options} '{url}{path}'"),
        )
    }

    fn post(&self, path: &str, form: &str) -> String {
        self.curl(path, &format!("-H 'Origin: {}' -d '{form}'", self.url))
    }

    /// Opens a prediction, and returns the form that agrees to it.
    fn offer(&self, path: &str, change: &str) -> String {
        let page = self.curl(&format!("{path}?{change}"), "");
        let (_, rest) = page
            .split_once(r#"name="ticket" value=""#)
            .unwrap_or_else(|| panic!("{page}"));
        format!("{change}&ticket={}&{}", &rest[..64], self.token())
    }

    /// Sends such a form, and returns the page to which it leads in the end.
    fn agree(&self, form: &str) -> String {
        let (options, mut page) = (
            format!("-L -H 'Origin: {}' -d '{form}'", self.url),
            String::new(),
        );
        eventually("the action ends", || {
            page = self.curl("/action", &options);
            !page.contains("Under way: ")
        });
        page
    }

    fn log_in(&self, password: &str) -> String {
        self.post("/login", &format!("user={}&password={password}", self.name))
    }

    fn token(&self) -> String {
        let page = self.curl("/", "");
        let (_, rest) = page
            .split_once(r#"name="token" value=""#)
            .unwrap_or_else(|| panic!("{page}"));
        format!("token={}", &rest[..64])
    }
}

// Long: all checks share one cluster, which takes seconds to start.
#[test]
#[ignore = "needs a lab"]
fn only_members_get_in_and_their_lists_apply() {
    let Some(lab) = lab_with_haclient("the web page") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| Visitor {
        lab: &lab,
        url: &url,
        name,
    });
    for path in [
        "/",
        "/live",
        "/timeline",
        "/resource?resource=web",
        "/what-if",
        "/move?resource=site",
        "/action?change=restart&resource=site",
        "/availability",
        "/drills",
    ] {
        assert_has(&eve.curl(path, ""), "location: /login");
    }
    assert_has(&eve.log_in("sesame"), "403 Forbidden");
    assert_has(&ann.log_in("guess"), "403 Forbidden");
    assert_has(
        &ann.curl(
            "/login",
            "-H 'Origin: https://evil.example' -d 'user=ann&password=sesame'",
        ),
        "403 Forbidden",
    );
    assert_has(&ann.log_in("sesame"), "Secure; HttpOnly; SameSite=Strict");
    assert_has(&bob.log_in("sesame"), "303 See Other");

    assert_has(&ann.curl("/", ""), "Nothing is wrong");
    assert_has(&ann.curl("/timeline?resource=web", ""), "web started on");
    assert_has(&ann.curl("/availability", ""), "100 %");
    assert_has(
        &ann.curl("/resource?resource=--save-input=/tmp/x", ""),
        "422 Unprocessable",
    );
    assert!(
        !ann.curl("/resource?resource=%3Cscript%3E", "")
            .contains("<script>")
    );

    let standby = "change=standby&node=gamma";
    assert_has(
        &ann.curl(&format!("/what-if?{standby}"), ""),
        "crm_standby --node=gamma --update=on",
    );
    assert_has(&ann.post("/action", standby), "403 Forbidden");
    let form = ann.offer("/what-if", standby);
    assert_has(
        &ann.post("/action", &form.replace(&ann.token(), &bob.token())),
        "403 Forbidden",
    );
    assert_has(
        &bob.agree(&form.replace(&ann.token(), &bob.token())),
        "Nothing was done",
    );
    assert!(!lab.on("beta", "crm_mon -1").contains("standby"));
    assert_has(&ann.agree(&form), "End the standby of gamma");
    assert_has(
        &lab.on("alpha", "systole history"),
        "ann changed the configuration with crm_standby on alpha: gamma: standby on",
    );

    let lists = r#"<acls><acl_role id="looks"><acl_permission id="looks-all" kind="read" xpath="/cib"/>
        <acl_permission id="looks-not" kind="deny" reference="address"/></acl_role>
        <acl_target id="bob"><role id="looks"/></acl_target></acls>"#;
    lab.on(
        "alpha",
        &format!(
            "cibadmin --create -o configuration -X '{lists}' && crm_attribute -n enable-acl -v true"
        ),
    );
    for path in [
        "/",
        "/timeline",
        "/?at=now",
        "/resource?resource=web&at=now",
    ] {
        assert!(!bob.curl(path, "").contains("192.0.2.100"), "{path}");
    }
    assert_has(&bob.curl("/?at=now", ""), "subject to access control lists");
    assert!(!lab.on("alpha", "systole history").contains("REFUSED"));
    for (path, change) in [
        ("/what-if", "change=standby&node=beta"),
        ("/action", "change=restart&resource=site"),
    ] {
        let refusal = bob.agree(&bob.offer(path, change));
        assert_has(&refusal, "422 Unprocessable");
        assert_has(&refusal, "access control lists");
    }

    lab.on(
        "alpha",
        "sed 's/^ann:/ann:!/' /etc/shadow > /run/locked && cat /run/locked > /etc/shadow",
    );
    assert_has(&ann.curl("/", ""), "location: /login");
    let stolen = format!("curl -ksi -b /run/lab/bob.jar {url}/");
    lab.on("guest1", "cp /tmp/bob.jar /run/lab/");
    assert_has(&lab.on("alpha", &stolen), "location: /login");

    let token = bob.token();
    lab.on("guest1", "cp /tmp/bob.jar /tmp/eve.jar");
    bob.post("/logout", &token);
    assert_has(&eve.curl("/", ""), "location: /login");
}

#[test]
#[ignore = "needs a lab"]
fn a_service_is_moved_restarted_and_cleaned_up_after_a_prediction() {
    let Some(lab) = lab_with_haclient("the page's actions") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let ann = Visitor {
        lab: &lab,
        url: &url,
        name: "ann",
    };
    ann.log_in("sesame");
    let overview = ann.curl("/", "");
    assert_has(&overview, "address <code>192.0.2.100</code>");
    assert_has(&overview, "/move?resource=site");
    let from = lab.server();
    let to = others(&from)[0];
    assert_has(
        &ann.curl("/move?resource=site", ""),
        &format!("Move to {to}"),
    );
    let predict = |form: &str| ann.curl(&format!("/action?{form}"), "");
    let act = |change: &str| ann.agree(&ann.offer("/action", change));

    let moving = format!("change=move&resource=site&node={to}");
    assert_has(&predict(&moving), "The cluster will:");
    assert_has(&ann.post("/action", &moving), "403 Forbidden");
    assert!(!lab.on("alpha", "cibadmin -Q").contains("cli-prefer"));
    assert_has(&act(&moving), &format!("site runs on {to}"));
    assert_eq!(lab.server(), to);
    assert_has(&act("change=clear&resource=site"), "200 OK");
    assert!(!lab.on("alpha", "cibadmin -Q").contains("cli-prefer"));

    let restart = "change=restart&resource=site";
    assert_has(&predict(restart), "Nothing was changed");
    assert_has(&act(restart), "site was restarted");

    let node = lab.server();
    lab.on("alpha", &format!("crm_resource --fail -r web -N {node}"));
    eventually("the failure is shown", || {
        ann.curl("/", "").contains("running again")
    });
    assert_has(
        &act("change=cleanup&resource=site"),
        "The failures are forgotten",
    );
    assert_has(&ann.curl("/", ""), "Nothing is wrong");

    let marked = "resource=%3Cb%3Esite";
    for path in ["/move?", "/action?change=restart&"] {
        assert!(!ann.curl(&format!("{path}{marked}"), "").contains("<b>site"));
    }

    // A visitor who leaves does not cut a restart short.
    let restarts = || {
        lab.on("alpha", "systole history")
            .matches("web started on")
            .count()
    };
    let (before, form) = (restarts(), ann.offer("/action", restart));
    let leave =
        format!("curl -ks -m 1 -b /tmp/ann.jar -H 'Origin: {url}' -d '{form}' {url}/action");
    lab.lab.sh("guest1", &leave);
    eventually("the site is started again", || restarts() > before);
    assert_has(&ann.agree(&form), "site was restarted");
    assert_eq!(
        restarts(),
        before + 1,
        "a form that is sent again does nothing"
    );
}

#[test]
#[ignore = "needs a lab"]
fn one_fault_has_one_remedy_in_the_status_and_on_the_page() {
    let Some(lab) = lab_with_haclient("one finding") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let ann = Visitor {
        lab: &lab,
        url: &url,
        name: "ann",
    };
    ann.log_in("sesame");
    lab.run("crm_resource -r web -p port -v none");
    lab.rest();
    lab.add(
        r#"<primitive id="proxy" class="ocf" provider="systole" type="Audited">
        <operations><op id="proxy-monitor" name="monitor" interval="10s"/></operations></primitive>"#,
    );
    let order = r#"<rsc_order id="proxy-after-site" first="site" then="proxy"/>"#;
    lab.run(&format!("cibadmin --create -o constraints -X '{order}'"));
    lab.rest();

    let remedy = "systole service cleanup web";
    let (status, page) = (lab.run("systole status || true"), ann.curl("/", ""));
    for shown in [&status, &page] {
        assert_has(shown, "Down as a result: proxy.");
        assert_has(shown, remedy);
        assert_eq!(shown.matches("service cleanup").count(), 1, "{shown}");
    }
    assert_has(&page, ">1 problem<");
    assert_has(&page, "group, not in service");

    lab.run(&format!("crm_resource -r web -p port -v 80 && {remedy}"));
    eventually("the remedy has helped", || {
        ann.curl("/", "").contains("Nothing is wrong")
    });
    assert!(lab.places().contains_key("proxy"));
}

#[test]
#[ignore = "needs a lab"]
fn every_forecast_knows_that_a_node_would_not_be_fenced() {
    let Some(lab) = lab_with_haclient("one forecast") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let ann = Visitor {
        lab: &lab,
        url: &url,
        name: "ann",
    };
    ann.log_in("sesame");
    let node = lab.server();
    let forecasts = || {
        let explain = format!("systole explain --if 'node-fail {node}'");
        let page = ann.curl(&format!("/what-if?change=node-fail&node={node}"), "");
        lab.run(&format!("systole status; {explain}; {explain} web")) + &page
    };
    assert_has(&forecasts(), "web (comes here)");
    for (hindrance, cause) in [
        (
            "systole fence disable --for 2h --reason work",
            format!("the fencing of {node} is paused"),
        ),
        (
            "systole fence enable && crm_resource -r fence-lab --meta -p target-role -v Stopped",
            format!("no working fence device covers {node}"),
        ),
    ] {
        lab.run(hindrance);
        lab.rest();
        let told = forecasts();
        assert_has(
            &told,
            &format!("NOT everything survives the loss of {node}"),
        );
        assert_has(
            &told,
            &format!(
                "web was on {node} and may still run there; it cannot start elsewhere yet: {cause}."
            ),
        );
        assert_has(&told, "web would run nowhere.");
        assert!(
            !told.contains("Every resource would") && !told.contains("comes here"),
            "{told}"
        );
    }
}

#[test]
#[ignore = "needs a lab"]
fn requests_are_read_without_rights() {
    let Some(lab) = lab_with_haclient("the page's rights") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let ann = Visitor {
        lab: &lab,
        url: &url,
        name: "ann",
    };
    assert_has(&ann.log_in("sesame"), "303 See Other");
    lab.on(
        "guest1",
        &format!("curl -ksN -m 120 -b /tmp/ann.jar {url}/live >/tmp/live 2>&1 &"),
    );
    eventually("the live page has a picture", || {
        lab.lab
            .sh("guest1", "grep -q '^data: .*alpha' /tmp/live")
            .code
            == Some(0)
    });
    let holders = lab.on(
        "alpha",
        "ss -Htnp state established sport = :5564 | grep -o 'pid=[0-9]*' | sort -u",
    );
    let pid = holders.trim().strip_prefix("pid=").unwrap();
    let status = lab.on("alpha", &format!("cat /proc/{pid}/status"));
    for line in [
        "\nCapPrm:\t0000000000000000\n",
        "\nNoNewPrivs:\t1\n",
        "\nGroups:\t \n",
    ] {
        assert_has(&status, line);
    }
    assert!(
        !["\nUid:\t0", "\nGid:\t0"]
            .iter()
            .any(|root| status.contains(root)),
        "{status}"
    );

    lab.on("alpha", &format!("kill -9 {pid}"));
    eventually("the session outlasts that process", || {
        let page = format!("curl -ks -b /tmp/ann.jar {url}/");
        lab.lab.sh("guest1", &page).text.contains("alpha")
    });
    let is_gone = |words| lab.lab.sh("alpha", &format!("pgrep -f '{words}'")).code == Some(1);
    eventually("the live page's command ends", || is_gone("^systole watch"));
    let front = lab.on("alpha", "pgrep -f '^web --front'");
    lab.on("alpha", "kill -9 $(head -1 /run/systole/web.lock)");
    eventually("it ends with the privileged one", || {
        lab.lab.sh("alpha", &format!("kill -0 {front}")).code != Some(0)
    });
}

/// Puts the browser's scripts and their modules where the guest finds them. npm refuses a Node.js that is too old.
fn install_browser_test(lab: &Lab) {
    lab.lab.share("browser.mjs", include_str!("browser.mjs"));
    lab.lab.share("faults.mjs", include_str!("faults.mjs"));
    lab.lab.share("package.json", include_str!("package.json"));
    lab.lab
        .share("package-lock.json", include_str!("package-lock.json"));
    let mut npm = Command::new("npm");
    npm.args(["ci", "--engine-strict", "--include=dev", "--ignore-scripts"])
        .current_dir(lab.lab.dir().join("shared"));
    let ended = run(&mut npm, Duration::from_secs(300));
    assert_eq!(ended.code, Some(0), "{}", ended.text);
}

/// Runs a script with its arguments on the guest, and keeps its pictures in cargo's folder for tests.
fn browse(lab: &Lab, node: &str, script: &[&str]) -> Ended {
    let mut command = Command::new(lab.lab.program());
    command.args(["lab", "exec", "--dir"]).arg(lab.lab.dir());
    command.args(["guest1", node]).args(script);
    let ended = run(&mut command, Duration::from_secs(300));
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join("pictures");
    fs::create_dir_all(&kept).unwrap();
    let pictures = fs::read_dir(lab.home("guest1").join("pictures"));
    for picture in pictures.into_iter().flatten().flatten() {
        fs::copy(picture.path(), kept.join(picture.file_name())).unwrap();
    }
    ended
}

/// Returns a lab in which the guest can run the browser's scripts, and the path of Node.js.
fn lab_with_browser(test: &str) -> Option<(Lab, String)> {
    let mut programs = Command::new("sh");
    programs.args(["-c", "command -v node && command -v chromium >/dev/null"]);
    let node_js = run(&mut programs, Duration::from_secs(10));
    if node_js.code != Some(0) {
        println!("skipped: {test}: Node.js or Chromium is not installed");
        return None;
    }
    let lab = lab_with_haclient(test)?;
    install_browser_test(&lab);
    Some((lab, node_js.text.trim().to_owned()))
}

/// The script writes a command into the file `order`, and finds its output in `answer`.
#[test]
#[ignore = "slow: needs a lab, Chromium and Node.js"]
fn in_a_browser_an_action_happens_once_and_the_page_says_what_the_terminal_says() {
    let Some((lab, node_js)) = lab_with_browser("the page's actions in a browser") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let file = |name| lab.home("guest1").join(name);
    let ended = std::thread::scope(|scope| {
        let browser = scope.spawn(|| browse(&lab, &node_js, &["/run/lab/faults.mjs", &url]));
        while !browser.is_finished() {
            if let Ok(order) = fs::read_to_string(file("order")) {
                fs::remove_file(file("order")).unwrap();
                let (node, command) = order.split_once(' ').unwrap();
                fs::write(file("draft"), lab.lab.sh(node, command).text).unwrap();
                fs::rename(file("draft"), file("answer")).unwrap();
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        browser.join().unwrap()
    });
    println!("{}", ended.text);
    assert_eq!(ended.code, Some(0));
}

#[test]
#[ignore = "slow: needs a lab, Chromium and Node.js"]
fn every_view_in_a_browser() {
    let Some((lab, node_js)) = lab_with_browser("a browser") else {
        return;
    };
    night::play(&lab);
    lab.on("alpha", "crm_resource --clear -r site");
    let victim = lab.server();
    let node = others(&victim)[0];
    let drills = "/run/node/root/etc/systole/drills";
    lab.lab.share("drill.json", include_str!("drill.json"));
    lab.on(
        node,
        &format!("mkdir -p {drills} && cp /run/lab/drill.json {drills}/partition.json"),
    );
    let url = serve(&lab, node);
    let ended = std::thread::scope(|scope| {
        let script = ["/run/lab/browser.mjs", &url, &victim, "/run/node/pictures"];
        let (lab, node_js) = (&lab, &node_js);
        let browser = scope.spawn(move || browse(lab, node_js, &script));
        while !browser.is_finished() && !lab.home("guest1").join("watching").exists() {
            std::thread::sleep(Duration::from_millis(50));
        }
        lab.fault("off", &[&victim, "--keep"]);
        browser.join().unwrap()
    });
    println!("{}", ended.text);
    let history = || lab.on(node, "systole history; systole availability site");
    assert_eq!(ended.code, Some(0), "{}", history());
}

#[test]
#[ignore = "needs a lab"]
fn a_renewed_certificate_is_served_without_a_restart() {
    let Some(lab) = lab_with_haclient("a renewed certificate") else {
        return;
    };
    let url = serve(&lab, "alpha");
    let ann = Visitor {
        lab: &lab,
        url: &url,
        name: "ann",
    };
    ann.log_in("sesame");
    let served = || {
        let ask = format!("curl -ksf -o /dev/null -w '%{{certs}}' {url}/login");
        lab.lab.sh("guest1", &ask).output("curl").ok()
    };
    let first = served().unwrap();
    assert_has(&first, "BEGIN CERTIFICATE");
    let file = "$(find /run/node/ -name web.pem)";
    lab.on("alpha", &format!("echo damaged >{file}"));
    eventually("the damage is noticed", || {
        let log = lab.lab.log("alpha");
        log.contains("keeping the earlier certificate")
    });
    assert_eq!(served().unwrap(), first);
    lab.on("alpha", &format!("rm {file}"));
    eventually("the node has signed another certificate", || {
        served().is_some_and(|now| now != first)
    });
    assert_has(&ann.curl("/", "--retry 3 --retry-all-errors"), "200 OK");
}
