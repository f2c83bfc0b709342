//! Makes values of any type that can be deserialised: every field is filled, and every variant of every enum occurs.

use serde::{
    de::{
        self, DeserializeOwned, DeserializeSeed, IntoDeserializer, Visitor,
        value::{Error, MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use std::{cell::RefCell, collections::BTreeSet};

/// An enum and one of its variants.
pub(super) type Variant = (&'static str, &'static str);

/// Returns values of `T` that together contain every variant, each with the variants that no earlier one has.
pub(super) fn values<T: DeserializeOwned>() -> Vec<(T, Vec<Variant>)> {
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    let (mut path, mut tried) = (Vec::new(), BTreeSet::new());
    loop {
        let walk = RefCell::new(Walk {
            path,
            tried: tried.clone(),
            ..Walk::default()
        });
        let value = T::deserialize(Sampler {
            walk: &walk,
            field: "text",
        });
        let Walk { met, path: end, .. } = walk.into_inner();
        let new: Vec<Variant> = met.into_iter().filter(|v| seen.insert(*v)).collect();
        if found.is_empty() || !new.is_empty() {
            found.push((value.unwrap(), new));
        }
        path = end;
        while let Some((.., place)) = path.pop_if(|(taken, all, _)| *taken + 1 == *all) {
            tried.insert(place);
        }
        match path.last_mut() {
            Some((taken, ..)) => *taken += 1,
            None => return found,
        }
    }
}

/// The name of a field, and of the enum in it.
type Place = (&'static str, &'static str);

/// The making of one value.
#[derive(Default)]
struct Walk {
    /// For each enum on the way: the variant to take, how many are to be tried, and its place.
    path: Vec<(usize, usize, Place)>,
    /// The places at which every variant has been tried. They keep their first variant, or the combinations would multiply.
    tried: BTreeSet<Place>,
    met: Vec<Variant>,
    /// The last number given out.
    number: u64,
}

#[derive(Clone, Copy)]
struct Sampler<'a> {
    walk: &'a RefCell<Walk>,
    /// The name of the field that is being filled, which is also its text.
    field: &'static str,
}

impl<'de> de::Deserializer<'de> for Sampler<'_> {
    type Error = Error;

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char bytes byte_buf identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut walk = self.walk.borrow_mut();
        walk.number += 1;
        visitor.visit_u64(match self.field {
            "level" => proto::FEATURE_LEVEL.into(),
            _ => walk.number,
        })
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(true)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(match self.field {
            "addresses" | "bind" | "allow" => "192.0.2.1",
            "listen" => "192.0.2.1:9000",
            // No release has ever filled it.
            "snapshot_id" => "",
            field => field,
        })
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(1, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(SeqDeserializer::new(std::iter::repeat_n(self, len)))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(MapDeserializer::new(std::iter::once((self, self))))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let fields = fields.iter().map(|&field| (field, Self { field, ..self }));
        visitor.visit_map(MapDeserializer::new(fields))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let mut walk = self.walk.borrow_mut();
        let step = walk.met.len();
        if step == walk.path.len() {
            let place = (self.field, name);
            let all = if walk.tried.contains(&place) {
                1
            } else {
                variants.len()
            };
            walk.path.push((0, all, place));
        }
        let variant = variants[walk.path[step].0];
        walk.met.push((name, variant));
        drop(walk);
        visitor.visit_enum(Chosen(variant, self))
    }
}

impl IntoDeserializer<'_> for Sampler<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The variant that an enum gets.
struct Chosen<'a>(&'static str, Sampler<'a>);

impl<'de, 'a> de::EnumAccess<'de> for Chosen<'a> {
    type Error = Error;
    type Variant = Sampler<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Sampler<'a>), Error> {
        let name = de::value::StrDeserializer::<Error>::new(self.0);
        Ok((seed.deserialize(name)?, self.1))
    }
}

impl<'de> de::VariantAccess<'de> for Sampler<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_tuple(self, len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_struct(self, "", fields, visitor)
    }
}
