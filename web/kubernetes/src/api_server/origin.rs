//! Tells the objects that the model has created from those of a visitor, which it must not change
//! unasked. The mark is in the uid, whose last group is a hash of the rest and of the object's key.
//! So it survives a backup, and a copy under another name lacks it.

use api::kv::KeyValue;

use super::cache;
use crate::kind::{Name, Stored};
use crate::runtime::{Runtime, hash};

/// The length of a uid without its last group.
const RANDOM_CHARS: usize = 24;
/// The beginning of each value that the model writes.
const PROTOBUF: &[u8] = b"k8s\0";

/// Makes the uid of a new object.
pub(super) fn new_uid(runtime: &Runtime, name: &Name) -> String {
    let hex = format!("{:016x}{:016x}", runtime.random(), runtime.random());
    marked(&format!("{}-{}-4{}-8{}-", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20]), name)
}

/// Whether a model has created the object.
pub(super) fn is_of_model(object: &Stored) -> bool {
    let uid = object.uid();
    uid.get(..RANDOM_CHARS).is_some_and(|random| marked(random, &object.name) == uid)
}

/// Whether a key has an object that somebody else has written, and that controllers would act on.
/// They never act on a value that they cannot read.
pub(super) fn is_of_visitor(pair: &KeyValue) -> bool {
    cache::decode(pair).is_ok_and(|one| !is_of_model(&one) || !pair.value.starts_with(PROTOBUF))
}

fn marked(random: &str, name: &Name) -> String {
    format!("{random}{:012x}", hash(&format!("{random}{}", name.key())) >> 16)
}
