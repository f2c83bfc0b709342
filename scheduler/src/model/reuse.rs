//! Updates tables in place, so that the memory of the previous run is reused.
//!
//! From one run to the next, little changes for most resources and nothing in the shared parts. Freeing and allocating
//! everything again would take longer than the decision itself.

use std::{collections::BTreeMap, sync::Arc};

use cib::Element;

use crate::model::{
    Allowed, BundleSettings, CloneSettings, Discover, Due, Failed, Kind, Maintenance,
    MultiplyActive, NodeIx, NodeSet, NodeTable, Placing, Presence, Purpose, Requires, RestartType,
    Role, RscIx, Table, Task, Traits,
};

/// A value that can be made equal to another in place.
pub(crate) trait AssignFrom {
    /// Makes this equal to `other`. What both already share is not touched.
    fn assign_from(&mut self, other: &Self);
}

impl<T: ?Sized> AssignFrom for Arc<T> {
    fn assign_from(&mut self, other: &Self) {
        if !Self::ptr_eq(self, other) {
            *self = other.clone();
        }
    }
}

impl AssignFrom for Element {
    fn assign_from(&mut self, other: &Self) {
        if !self.ptr_eq(other) {
            *self = other.clone();
        }
    }
}

impl<T: AssignFrom + Clone> AssignFrom for Option<T> {
    fn assign_from(&mut self, other: &Self) {
        match (self, other) {
            (Some(own), Some(other)) => own.assign_from(other),
            (own, other) => own.clone_from(other),
        }
    }
}

impl<T: Clone> AssignFrom for Vec<T> {
    fn assign_from(&mut self, other: &Self) {
        self.clone_from(other);
    }
}

impl<I, T: Clone> AssignFrom for Table<I, T> {
    fn assign_from(&mut self, other: &Self) {
        (**self).clone_from(other);
    }
}

impl AssignFrom for NodeTable {
    fn assign_from(&mut self, other: &Self) {
        self.0.assign_from(&other.0);
    }
}

/// Implements `AssignFrom` by cloning, for types that are small or nearly always empty.
macro_rules! as_a_whole {
    ($($type:ty),+ $(,)?) => {$(
        impl AssignFrom for $type {
            fn assign_from(&mut self, other: &Self) {
                self.clone_from(other);
            }
        }
    )+};
}

as_a_whole!(
    bool,
    i32,
    i64,
    u32,
    Allowed,
    BTreeMap<String, String>,
    Box<BundleSettings>,
    CloneSettings,
    Discover,
    Due,
    Failed,
    Kind,
    Maintenance,
    MultiplyActive,
    NodeIx,
    NodeSet,
    Placing,
    Presence,
    Purpose,
    Requires,
    RestartType,
    Role,
    RscIx,
    String,
    Task,
    Traits,
);

/// Defines a struct and implements `AssignFrom` for it, field by field.
macro_rules! assign_from {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident {
            $($(#[$field_meta:meta])* $field_vis:vis $field:ident: $type:ty,)*
        }
    ) => {
        $(#[$meta])*
        $vis struct $name {
            $($(#[$field_meta])* $field_vis $field: $type,)*
        }

        impl $crate::model::AssignFrom for $name {
            fn assign_from(&mut self, other: &Self) {
                $($crate::model::AssignFrom::assign_from(&mut self.$field, &other.$field);)*
            }
        }
    };
}

pub(crate) use assign_from;

/// Makes a table equal to another, reusing its entries.
pub(crate) fn assign_table<T: AssignFrom + Clone>(own: &mut Vec<T>, other: &[T]) {
    own.truncate(other.len());
    let same = own.len();
    for (own, other) in own.iter_mut().zip(other) {
        own.assign_from(other);
    }
    own.extend(other.iter().skip(same).cloned());
}

#[cfg(test)]
mod tests {
    use super::assign_table;
    use crate::model::{NodeIx, Role, Rsc, RscIx};

    #[test]
    fn an_entry_used_before_is_as_one_that_is_new() {
        let kept = Rsc {
            id: "r".to_owned(),
            role: Role::Stopped,
            children: vec![RscIx::from(3)],
            ..Rsc::default()
        };
        let mut used = vec![Rsc::default(), Rsc::default(), Rsc::default()];
        used[0].running_on = vec![NodeIx::from(1), NodeIx::from(2)];
        used[0].history_id = Some("r:0".to_owned());
        used[0].known_on.insert(NodeIx::from(70));
        used[0].allowed.entry(NodeIx::from(5), 7).count = 3;
        assign_table(&mut used, std::slice::from_ref(&kept));
        assert_eq!(format!("{used:?}"), format!("{:?}", vec![kept.clone()]));
        assign_table(&mut used, &[kept.clone(), kept.clone()]);
        assert_eq!(
            format!("{used:?}"),
            format!("{:?}", vec![kept.clone(), kept])
        );
    }
}
