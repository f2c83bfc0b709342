//! The template `address`: addresses that move together.

use super::{Made, Maker};

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let all = maker
        .addresses()
        .map(|address| address.with_all(maker.wish));
    if maker.wish.hetzner.is_some() {
        return maker.on_every_node(&Vec::from_iter(all));
    }
    (vec![maker.together(&Vec::from_iter(all))], Vec::new())
}
