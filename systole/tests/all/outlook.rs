//! Tests that `systole status` and `explain` say the same about the next start after a failure, and about a missing primary.

use crate::place::Place;

/// The time of every failure: 2100-01-01 00:00:00Z, so that none has expired when the test runs.
const FAILED_S: i64 = 4_102_444_800;

const WEB: &str = r#"class="ocf" provider="systole" type="Dummy""#;
const DB: &str = r#"class="ocf" provider="heartbeat" type="mariadb""#;

/// What a node knows of the one primitive, which is called `it`.
#[derive(Clone, Default)]
struct Node {
    history: String,
    attributes: String,
}

impl Node {
    fn did(mut self, id: &str, operation: &str, rc: i32, at_s: i64) -> Self {
        let call = self.history.matches("<lrm_rsc_op").count() + 1;
        let (key, status) = (format!("{call}:1:0:{OURS}"), if rc == 193 { -1 } else { 0 });
        self.history += &format!(
            r#"<lrm_rsc_op id="it_{id}_0" operation_key="it_{operation}_0" operation="{operation}" transition-key="{key}"
            transition-magic="{status}:{rc};{key}" call-id="{call}" rc-code="{rc}" op-status="{status}" interval="0"
            last-rc-change="{at_s}" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>"#
        );
        self
    }

    fn with(mut self, name: &str, value: &str) -> Self {
        let id = name.replace('#', ".");
        self.attributes += &format!(r#"<nvpair id="{id}" name="{name}" value="{value}"/>"#);
        self
    }

    fn runs() -> Self {
        Self::default().did("last", "start", 0, FAILED_S)
    }

    fn scored() -> Self {
        Self::runs().with("master-it", "10")
    }

    fn failed_to_start() -> Self {
        Self::default()
            .did("last_failure", "start", 1, FAILED_S)
            .with("fail-count-it#start_0", "INFINITY")
            .with("last-failure-it#start_0", &FAILED_S.to_string())
    }

    fn stopped_after(self, later_s: i64) -> Self {
        self.did("last", "stop", 0, FAILED_S + later_s)
    }
}

/// The maker of a transition, in the form that our coordinators use.
const OURS: &str = "00000000-0000-4000-8000-000000000001";

fn meta(pairs: &str) -> String {
    let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
    let pairs =
        String::from_iter(pairs.map(|(name, value)| {
            format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#)
        }));
    format!(r#"<meta_attributes id="meta">{pairs}</meta_attributes>"#)
}

fn cluster(resource: &str, agent: &str, constraints: &str, nodes: [Node; 2]) -> Place {
    let states = ["alpha", "beta"].iter().zip(nodes).map(|(name, node)| {
        let Node { history, attributes } = node;
        format!(
            r#"<node_state id="{name}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">
            <transient_attributes id="{name}"><instance_attributes id="of-{name}">{attributes}</instance_attributes></transient_attributes>
            <lrm id="{name}"><lrm_resources><lrm_resource id="it" {agent}>{history}</lrm_resource></lrm_resources></lrm></node_state>"#
        )
    });
    Place::with(&format!(
        r#"<cib validate-with="pacemaker-3.10" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="alpha"><configuration>
        <crm_config><cluster_property_set id="options"><nvpair id="fencing" name="fencing-enabled" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="alpha" uname="alpha"/><node id="beta" uname="beta"/></nodes><resources>{resource}</resources>
        <constraints>{constraints}</constraints></configuration><status>{}</status></cib>"#,
        String::from_iter(states)
    ))
}

fn web(options: &str, nodes: [Node; 2]) -> Place {
    let primitive = format!(r#"<primitive id="it" {WEB}>{}</primitive>"#, meta(options));
    cluster(&primitive, WEB, "", nodes)
}

fn db(options: &str, constraints: &str, nodes: [Node; 2]) -> Place {
    let meta = meta(&format!("promotable=true {options}"));
    let clone = format!(r#"<clone id="db">{meta}<primitive id="it" {DB}/></clone>"#);
    cluster(&clone, DB, constraints, nodes)
}

fn no_promotion(id: &str) -> String {
    format!(
        r##"<rsc_location id="{id}" rsc="db"><rule id="{id}-rule" role="Promoted" score="-INFINITY">
        <expression id="{id}-nodes" attribute="#uname" operation="defined"/></rule></rsc_location>"##
    )
}

fn both_say(place: &Place, question: &str, words: &str) {
    place.expect("status", 1, words);
    place.expect(&format!("explain {question} --search-time 0"), 0, words);
}

#[test]
fn the_next_start_follows_the_stop_by_the_failure_timeout() {
    let failed = |stop_s| Node::failed_to_start().stopped_after(stop_s);
    let place = web("failure-timeout=30s", [failed(20), failed(5)]);
    let words = "it will be tried again on beta at 2100-01-01 00:00:36Z. it will be tried again on alpha at 2100-01-01 00:00:51Z.";
    both_say(&place, "it", words);
    place.expect("explain it -t 2100-01-01T00:00:35Z", 0, "it does not run");
    place.expect("explain it -t 2100-01-01T00:00:36Z", 0, "it starts on beta");

    let place = web("failure-timeout=30s", [failed(0), Node::runs()]);
    let words = "it is allowed on alpha again at 2100-01-01 00:00:31Z.";
    both_say(&place, "it", words);

    let place = web("failure-timeout=30s", [Node::failed_to_start(), failed(0)]);
    both_say(&place, "it", "on alpha once it has been stopped there");
}

#[test]
fn a_restart_that_waits_has_its_time() {
    let mut alpha = Node::default()
        .did("last_failure", "monitor", 7, FAILED_S)
        .with("fail-count-it#monitor_1000", "7")
        .with("last-failure-it#monitor_1000", &FAILED_S.to_string());
    alpha.history = alpha
        .history
        .replace(r#"interval="0""#, r#"interval="1000""#);
    // The digest of a recurring operation includes its timeout.
    alpha.history = alpha.history.replace(
        "f2317cad3d54cec5d7d7aa7d0bf35cf8",
        "4811cef7f7f94e3a35a70be7916cb2fd",
    );
    let place = web("", [alpha.stopped_after(0), Node::default()]);
    let history = r#"<lrm_resource early-failures="7" "#;
    place.write(
        "cib.xml",
        &place.read("cib.xml").replacen("<lrm_resource ", history, 1),
    );
    let words = "Restarts of it on alpha have not helped, so the next one there is due at 2100-01-01 00:00:10Z.";
    both_say(&place, "it", words);
}

#[test]
fn no_start_is_promised_that_will_not_come() {
    let failed = || [0, 0].map(|stop_s| Node::failed_to_start().stopped_after(stop_s));
    let words = "it will not be tried again on alpha, beta until you clean it up.";
    both_say(&web("", failed()), "it", words);
    both_say(&db("", "", failed()), "db", words);
    for options in ["target-role=Stopped", "is-managed=false"] {
        let place = web(&format!("failure-timeout=30s {options}"), failed());
        let status = place.expect("status", 1, "start failed");
        assert!(!status.contains("tried again"), "{status}");
    }
}

/// A node on which an operation has failed so often, and whose recovery has ended with another.
fn recovered(failed: &str, count: u32, last: &str) -> Node {
    Node::default()
        .did("last_failure", failed, 1, FAILED_S)
        .did("last", last, 0, FAILED_S)
        .with(&format!("fail-count-it#{failed}_0"), &count.to_string())
        .with(
            &format!("last-failure-it#{failed}_0"),
            &FAILED_S.to_string(),
        )
}

#[test]
fn a_pause_is_told_with_its_end() {
    let failed = |count| recovered("promote", count, "start").with("master-it", "20");
    let primary = Node::default().did("last", "promote", 0, FAILED_S);
    let place = db("", "", [failed(1), primary.with("master-it", "10")]);
    let words = "it will not be promoted on alpha again before 2100-01-01 00:05:00Z, unless no other node can take it.";
    both_say(&place, "db", words);
    let words = "promote failed on alpha, so other nodes come first until 2100-01-01 00:05:00Z";
    place.expect("explain db --promoted --search-time 0", 0, words);

    let place = db("", "", [failed(3), Node::runs()]);
    let words =
        "promote keeps failing on alpha, and is not tried there before 2100-01-01 00:00:05Z";
    both_say(&place, "db --promoted", words);

    let place = web("", [4, 4].map(|count| recovered("start", count, "stop")));
    let words = "it will not be started on alpha again before 2100-01-01 00:00:10Z.";
    both_say(&place, "it", words);
}

#[test]
fn a_missing_primary_has_its_reason() {
    let scored = || [Node::scored(), Node::scored()];
    let barred = Node::failed_to_start().stopped_after(0);
    let hold = "systole-stale-data-db-3";
    for (place, words) in [
        (
            db("", "", [Node::runs(), Node::runs()]),
            "on alpha and beta, its agent has set no promotion score [master-it]; this agent scores no copy of a new database",
        ),
        (
            db(
                "",
                "",
                [Node::runs().with("master-it", "-INFINITY"), barred],
            ),
            "on alpha, its agent has set a negative promotion score [master-it]; on beta, no copy can run after a failure.",
        ),
        (
            db("", &no_promotion(hold), scored()),
            "on alpha and beta, the copy is held back, because it may lack the newest data [systole-stale-data-db-3].",
        ),
        (
            db("", &no_promotion("not-now"), scored()),
            "on alpha and beta, a location constraint keeps it from being promoted [not-now].",
        ),
        (db("target-role=Unpromoted", "", scored()), "target-role"),
        (db("is-managed=false", "", scored()), "is-managed"),
    ] {
        both_say(&place, "db --promoted", words);
        both_say(&place, "db", words);
    }
    let place = db("", "", scored());
    place.expect("status", 1, "about to promote it on alpha");
    let alone = place
        .cib()
        .replace(r#"have-quorum="1""#, r#"have-quorum="0""#);
    place.write("cib.xml", &alone);
    both_say(&place, "db --promoted", ": the cluster has no quorum.");
}

#[test]
fn a_held_copy_that_is_starting_is_no_primary() {
    let starting = Node::default().did("last", "start", 193, FAILED_S);
    let hold = no_promotion("systole-old-copies-db-3");
    let place = db("", &hold, [Node::scored(), starting]);
    place.expect("status", 1, "db is starting on beta");
    both_say(&place, "db", "the copy is held back");
}

#[test]
fn a_held_copy_that_is_starting_beside_the_primary_is_a_problem() {
    let primary = Node::default().did("last", "promote", 0, FAILED_S);
    let starting = Node::default().did("last", "start", 193, FAILED_S);
    let nodes = [primary.with("master-it", "10"), starting];
    let hold =
        no_promotion("systole-old-copies-db-3").replace(r#""defined""#, r#""eq" value="beta""#);
    let words = "The copy of db on beta could not take over yet";
    db("", &hold, nodes.clone()).expect("status", 1, words);
    let unheld = db("", "", nodes).expect("status", 1, "starting on beta");
    assert!(!unheld.contains(words), "{unheld}");
}

fn primary() -> Node {
    let promoted = Node::default().did("last", "promote", 0, FAILED_S);
    promoted.with("master-it", "100")
}

#[test]
fn a_replica_of_debians_mariadb_is_a_successor_without_a_score() {
    let place = db("", "", [primary(), Node::runs()]);
    let standby = "node standby alpha --dry-run";
    let shown = place.expect(standby, 0, "Stop it:0");
    assert!(!shown.contains("OUT OF SERVICE"), "{shown}");

    // The primary takes part in the election if it is only demoted, and may win it.
    place.expect(
        "service move db --dry-run",
        113,
        "would not run on any other node",
    );

    place.write("cib.xml", &place.cib().replace("mariadb", "mysql"));
    place.expect(standby, 0, "OUT OF SERVICE");
}

#[test]
fn a_replica_of_debians_mariadb_that_has_failed_is_no_successor() {
    let failed = Node::runs().did("last_failure", "monitor", 1, FAILED_S);
    let place = db("", "", [primary(), failed]);
    place.expect("node standby alpha --dry-run", 0, "OUT OF SERVICE");
}

#[test]
fn the_wrapper_that_restarts_mariadb_is_named_with_its_remedy() {
    let (risk, remedy) = (
        "it can lose its data: mysqld_safe restarts",
        "binary=/usr/sbin/mariadbd",
    );
    let place = db("", "", [primary(), Node::runs()]);
    let said = place.expect("crm_verify -V -x cib.xml", 0, "");
    assert!(!said.contains("can lose its data"), "{said}");
    place.expect(
        "crm_resource -r it -p binary -v /usr/bin/mysqld_safe",
        0,
        "",
    );
    let said = place.expect("crm_verify -V -x cib.xml", 0, risk);
    assert!(
        said.contains(&format!("systole service set it {remedy}")),
        "{said}"
    );
    place.expect(
        "crm_resource -r it -p binary -v /usr/bin/mariadbd-safe",
        0,
        "",
    );
    place.expect("crm_verify -V -x cib.xml", 0, "mariadbd-safe restarts");
    place.expect("crm_resource -r it -p binary -v /usr/sbin/mariadbd", 0, "");
    let said = place.expect("crm_verify -V -x cib.xml", 0, "");
    assert!(!said.contains("can lose its data"), "{said}");

    let add = |more: &str| {
        let line = format!("service add shop --agent ocf:heartbeat:mysql {more} --dry-run --force");
        place.expect(&line, 0, "").contains("mysqld_safe restarts")
    };
    assert!(add("binary=/usr/bin/mysqld_safe --promotable"));
    assert!(!add("--promotable") && !add("binary=/usr/bin/mysqld_safe"));
}
