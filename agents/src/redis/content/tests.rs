use super::*;
use crate::redis::test_server::Server;
use std::thread;

/// The findings of a round that are not `Equal`. A piece that is not settled is compared once more.
fn round(primary: &Server, replica: &Server) -> Vec<Finding> {
    let [mut primary, mut replica] = [primary, replica].map(|it| Keys {
        session: it.client.session().unwrap(),
        is_cache: false,
        waited_ms: 0,
        last: None,
    });
    let (mut findings, mut next) = (Vec::new(), Some(Cursor::default()));
    while let Some(cursor) = next {
        let mut compare = || replica.compare_with(&cursor, &mut |it| primary.answer(it));
        let mut found = compare().unwrap();
        if found.0 == Finding::Unsettled {
            found = compare().unwrap();
        }
        findings.extend(Some(found.0).filter(|it| *it != Finding::Equal));
        next = found.1;
    }
    findings
}

fn pair() -> Option<[Server; 2]> {
    let primary = Server::start("")?;
    let replica = primary.replica("b");
    replica.ask::<()>("config set replica-read-only no");
    // The replica then keeps the same values in other encodings.
    replica.ask::<()>("config set hash-max-ziplist-entries 0");
    replica.ask::<()>("config set set-max-intset-entries 0");
    for command in [
        "mset text one other two",
        "set session x ex 100000",
        "rpush list a b",
        "sadd set 9 1 5 3 7",
        "hset hash e 1 d 2 c 3 b 4 a 5",
        "zadd zset 0.1 a 2 b",
        "xadd stream 1-1 a b",
        "pfadd visitors a b",
        "setrange large 1000000 x",
        "move other 3",
    ] {
        primary.ask::<()>(command);
    }
    Some([primary, replica])
}

#[test]
fn any_difference_in_a_key_is_found() {
    let Some([primary, replica]) = pair() else {
        return;
    };
    assert_eq!(round(&primary, &replica), []);
    replica.ask::<()>("pfcount visitors");
    for (change, undo) in [
        ("set text One", "set text one"),
        ("del text", "set text one"),
        ("set extra 1", "del extra"),
        ("persist session", "expire session 100000"),
        ("lset list 0 c", "lset list 0 a"),
        ("sadd set 2", "srem set 2"),
        ("hset hash a 6", "hset hash a 5"),
        ("zadd zset 0.2 a", "zadd zset 0.1 a"),
        ("xadd stream 2-1 a b", "xdel stream 2-1"),
        ("copy text text db 3", "swapdb 3 4"),
    ] {
        assert_eq!(round(&primary, &replica), [], "before {change}");
        replica.ask::<()>(change);
        let found = round(&primary, &replica);
        assert!(matches!(found[..], [Finding::Different(_), ..]), "{change}");
        replica.ask::<()>(undo);
    }
}

#[test]
fn keys_that_are_written_or_expire_raise_no_alarm() {
    let Some([primary, replica]) = pair() else {
        return;
    };
    let mut writer = primary.client.session().unwrap();
    let findings = thread::scope(|scope| {
        let comparing = scope.spawn(move || [(); 4].map(|()| round(&primary, &replica)).concat());
        for n in (0..).take_while(|_| !comparing.is_finished()) {
            let [key, gone] = [n % 50, (n + 25) % 50].map(|it| format!("key{it}"));
            // The servers end with the comparison.
            let _ = writer.ask::<()>("incr", &["hot"]);
            let _ = writer.ask::<()>("del", &[gone]);
            let _ = writer.ask::<()>(["sadd", "rpush"][n / 50 % 2], &[key, n.to_string()]);
            let _ = writer.ask::<()>("psetex", &[n % 70, 3, n]);
        }
        comparing.join().unwrap()
    });
    assert!(findings.iter().all(|it| *it == Finding::Unsettled));
    assert!(findings.len() < 4, "hot keys keep it from a verdict");
}
