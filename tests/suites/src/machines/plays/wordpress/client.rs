//! The shop's customer, who places numbered orders with an upload each, and reads them back.

use crate::machines::{
    Result, network,
    repeat::{Repeated, ensure, until},
};
use std::{
    collections::BTreeSet,
    io::{Read as _, Write as _},
    net::{Ipv4Addr, TcpStream},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// The address in the tutorial.
pub(super) const ADDRESS: Ipv4Addr = network::address(100);
const SHOP: &str = "/wp-content/shop.php";
const LIMIT: Duration = Duration::from_secs(30);

/// Orders in the background until it is dropped.
pub(super) struct Customer {
    /// The orders that the shop has acknowledged.
    taken: Arc<Mutex<Vec<u64>>>,
    _orders: Repeated<u64>,
}

/// Returns the body of a successful answer.
fn request(head: &str, body: &str) -> Result<String> {
    let mut stream = TcpStream::connect_timeout(&(ADDRESS, 80).into(), Duration::from_secs(2))?;
    stream.set_read_timeout(Some(LIMIT))?;
    let kind = "Content-Type: multipart/form-data; boundary=part";
    stream.write_all(
        format!(
            "{head} HTTP/1.0\r\nHost: shop\r\n{kind}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .as_bytes(),
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (status, body) = answer
        .split_once("\r\n\r\n")
        .ok_or("the answer is cut short")?;
    ensure(status.starts_with("HTTP/1.1 200"), status)?;
    Ok(body.to_owned())
}

/// Fills several blocks of the disk.
fn upload(number: u64) -> String {
    format!("This is a line of the upload for the order {number}.\n").repeat(300)
}

fn order(number: u64) -> Result {
    let part = format!("Content-Disposition: form-data; name=\"file\"; filename=\"{number}.txt\"");
    let answer = request(
        &format!("POST {SHOP}?order={number}"),
        &format!("--part\r\n{part}\r\n\r\n{}\r\n--part--\r\n", upload(number)),
    )?;
    ensure(answer == format!("taken {number}"), answer)
}

impl Customer {
    pub(super) fn start() -> Self {
        let taken = Arc::<Mutex<Vec<u64>>>::default();
        let shared = Arc::clone(&taken);
        let step = move |number: &mut u64| {
            *number += 1;
            if order(*number).is_ok() {
                shared
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push(*number);
            }
        };
        Self {
            taken,
            _orders: Repeated::start(Duration::from_secs(2), 0, step),
        }
    }

    pub(super) fn taken(&self) -> Vec<u64> {
        self.taken
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns as soon as one more order has been acknowledged. A fault that follows at once finds that order still in the caches.
    pub(super) fn is_served(&self) -> Result {
        let before = self.taken().len();
        until("an order is taken", || {
            let mut looks = (0..50).inspect(|_| std::thread::sleep(Duration::from_millis(20)));
            ensure(looks.any(|_| self.taken().len() > before), "none is")
        })
    }

    /// Returns the acknowledged orders from this place on that the shop lacks, or whose upload is not as it was sent.
    pub(super) fn missing(&self, from: usize) -> Result<Vec<u64>> {
        let taken = self.taken();
        let listed = until("the orders are listed", || {
            request(&format!("GET {SHOP}"), "")
        })?;
        let listed = BTreeSet::from_iter(listed.split(' ').filter_map(|it| it.parse::<u64>().ok()));
        let is_whole = |number: &u64| {
            listed.contains(number)
                && request(&format!("GET /wp-content/uploads/{number}.txt"), "")
                    .is_ok_and(|it| it == upload(*number))
        };
        Ok(taken
            .into_iter()
            .skip(from)
            .filter(|it| !is_whole(it))
            .collect())
    }
}
