//! The template `address`: addresses that move together.

use super::{Made, Maker};

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let all = maker
        .addresses()
        .map(|address| address.with_all(maker.wish));
    (vec![maker.together(&Vec::from_iter(all))], Vec::new())
}
