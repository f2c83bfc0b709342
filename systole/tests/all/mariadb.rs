//! Tests the template `mariadb` on a file.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::{place::Place, services::with_agents};
use cib::Element;

const ADD: &str =
    "service add maria --template mariadb --address 192.0.2.77 --data /srv/maria --from alpha";

fn password(place: &Place) -> String {
    let document = Element::parse(&place.cib()).unwrap();
    let pair = document
        .descendants()
        .find(|it| it.attr("name") == Some("replication_password"));
    pair.unwrap().attr("value").unwrap().to_owned()
}

#[test]
fn the_password_is_never_shown_and_a_repeated_request_keeps_it() {
    for option in ["", "--xml", "--json"] {
        let place = with_agents();
        let shown = place.expect(&format!("{ADD} {option}"), 0, "replication_password");
        let password = password(&place);
        assert_eq!(password.len(), 30);
        assert!(!shown.contains(&password), "{shown}");
        place.expect_no_change(ADD, 0, "maria is unchanged");
    }
}

#[test]
fn a_password_of_the_user_is_taken_and_another_is_another_request() {
    let place = with_agents();
    let with = |password: &str| format!("{ADD} -p replication_password={password}");
    place.expect(&with("Open.Sesame.1"), 0, "replication_password = (hidden)");
    assert_eq!(password(&place), "Open.Sesame.1");
    place.expect_no_change(&with("Open.Sesame.1"), 0, "maria is unchanged");
    place.expect_no_change(&with("Open.Sesame.2"), 108, "already has something called");
}

#[test]
fn it_has_an_address_for_readers_and_no_check() {
    let place = with_agents();
    place.expect_no_change(
        &format!("{ADD} --without-standby wait"),
        64,
        "means nothing for the template mariadb",
    );
    place.expect_no_change(
        &format!("{ADD} --check 3306"),
        64,
        "its agent asks the server by itself",
    );
    let shown = place.expect(
        &format!("{ADD} --read-address 192.0.2.78"),
        0,
        "The database is that of alpha",
    );
    assert!(
        shown.contains("maria-read-address prefers a standby"),
        "{shown}"
    );
    assert!(
        place.cib().contains("maria-server-readable")
            && place.cib().contains("maria-server-copies")
    );
    place.expect("service remove maria", 0, "");
    assert!(!place.cib().contains("maria"), "{}", place.cib());
}

#[test]
fn neither_a_name_nor_a_short_agent_chooses_it() {
    let place = with_agents();
    for (name, address) in [("mariadb", "192.0.2.77"), ("mysql", "192.0.2.78")] {
        let line = format!("service add {name} --address {address} --dry-run --xml");
        place.expect(&line, 0, r#"name="systole-template" value="address""#);
    }
    let answer = place
        .command("service add maria --agent mariadb --dry-run --force")
        .output()
        .unwrap();
    let said = String::from_utf8([answer.stdout, answer.stderr].concat()).unwrap();
    let outcomes = [
        "ocf:heartbeat:mariadb, checked every",
        "no agent 'mariadb' is installed",
    ];
    assert!(outcomes.iter().any(|it| said.contains(it)), "{said}");
}
