//! Tables whose entries are referred to by an index of a type of their own, so that a node cannot be taken for a
//! resource.

use std::{
    marker::PhantomData,
    ops::{Deref, DerefMut, Index, IndexMut},
};

/// Defines the type of an index.
macro_rules! index {
    ($(#[$doc:meta])* $vis:vis $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        $vis struct $name(usize);

        impl From<usize> for $name {
            fn from(at: usize) -> Self {
                Self(at)
            }
        }

        impl From<$name> for usize {
            fn from(index: $name) -> Self {
                index.0
            }
        }
    };
}

index!(
    /// A node: its index in the table of nodes.
    pub(crate) NodeIx
);
index!(
    /// A resource: its index in the table of resources.
    pub(crate) RscIx
);
index!(
    /// An action: its index in the table of actions.
    pub(crate) ActIx
);

index!(
    /// A node of a [`crate::view::View`], in which nodes are sorted by name.
    pub NodeIndex
);
index!(
    /// A resource of a [`crate::view::View`].
    pub ResourceIndex
);

impl From<RscIx> for ResourceIndex {
    fn from(index: RscIx) -> Self {
        Self(index.0)
    }
}

/// A vector that is indexed only by `I`. Everything else is as for any vector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table<I, T> {
    entries: Vec<T>,
    index: PhantomData<I>,
}

impl<I: From<usize>, T> Table<I, T> {
    /// Returns all indices. The table may be changed meanwhile.
    pub fn indices(&self) -> impl DoubleEndedIterator<Item = I> + use<I, T> {
        (0..self.entries.len()).map(I::from)
    }

    /// Returns all entries with their indices.
    pub fn indexed(&self) -> impl DoubleEndedIterator<Item = (I, &T)> {
        let entries = self.entries.iter().enumerate();
        entries.map(|(at, entry)| (I::from(at), entry))
    }

    /// Returns all entries with their indices, to be changed.
    pub(crate) fn indexed_mut(&mut self) -> impl DoubleEndedIterator<Item = (I, &mut T)> {
        let entries = self.entries.iter_mut().enumerate();
        entries.map(|(at, entry)| (I::from(at), entry))
    }

    /// Returns the index of the first entry that fits.
    pub fn find(&self, fits: impl FnMut(&T) -> bool) -> Option<I> {
        self.entries.iter().position(fits).map(I::from)
    }

    /// Adds an entry and returns its index.
    pub(crate) fn add(&mut self, entry: T) -> I {
        self.entries.push(entry);
        I::from(self.entries.len() - 1)
    }
}

impl<I: Into<usize>, T> Table<I, T> {
    /// Returns an entry, or `None` if the index belongs to a longer table.
    pub fn get(&self, index: I) -> Option<&T> {
        self.entries.get(index.into())
    }

    pub(crate) fn get_mut(&mut self, index: I) -> Option<&mut T> {
        self.entries.get_mut(index.into())
    }

    /// Returns an entry, after growing the table if it ends before it.
    pub(crate) fn grow_to(&mut self, index: I) -> &mut T
    where
        T: Clone + Default,
    {
        let at = index.into();
        if self.entries.len() <= at {
            self.entries.resize(at + 1, T::default());
        }
        &mut self.entries[at]
    }
}

impl<I: Into<usize>, T> Index<I> for Table<I, T> {
    type Output = T;

    fn index(&self, index: I) -> &T {
        let at: usize = index.into();
        &self.entries[at]
    }
}

impl<I: Into<usize>, T> IndexMut<I> for Table<I, T> {
    fn index_mut(&mut self, index: I) -> &mut T {
        let at: usize = index.into();
        &mut self.entries[at]
    }
}

impl<I, T> Deref for Table<I, T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        &self.entries
    }
}

impl<I, T> DerefMut for Table<I, T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.entries
    }
}

impl<I, T> Default for Table<I, T> {
    fn default() -> Self {
        Self::from(Vec::new())
    }
}

impl<I, T> FromIterator<T> for Table<I, T> {
    fn from_iter<E: IntoIterator<Item = T>>(entries: E) -> Self {
        Self::from(Vec::from_iter(entries))
    }
}

impl<I, T> From<Vec<T>> for Table<I, T> {
    fn from(entries: Vec<T>) -> Self {
        Self {
            entries,
            index: PhantomData,
        }
    }
}

impl<'t, I, T> IntoIterator for &'t Table<I, T> {
    type Item = &'t T;
    type IntoIter = std::slice::Iter<'t, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.entries.iter()
    }
}
