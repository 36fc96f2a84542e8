//! The objects of the database: copies of a Pod, or of the objects in a backup.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use api::Bytes;
use backup::{Import, Scan};
use etcd_grpc::etcdserverpb as pb;

use crate::files::OpenFile;

/// A running Pod of a Deployment. Its copies have other digits in place of the [`Mark`]s.
pub(super) const POD: &str = include_str!("pod.json");
const REGISTRY: &str = "/registry/";
const MARK_BYTES: usize = 8;

/// An object in the database. Only one writer changes it.
#[derive(Clone, Debug)]
pub(super) struct Object {
    pub(super) key: Bytes,
    pub(super) number: u32,
    /// The number of acknowledged writes.
    pub(super) version: u64,
    /// The revision of the last acknowledged write, or 0.
    pub(super) revision: i64,
}

impl Object {
    /// An object that is not written yet. Its key is `stem` and its [`Self::suffix`].
    pub(super) fn new(stem: &[u8], number: u32) -> Self {
        let mut object = Self { key: Bytes::new(), number, version: 0, revision: 0 };
        object.key = [stem, object.suffix().as_bytes()].concat().into();
        object
    }

    /// The end of the name. It is unique, and scatters successive objects over the keys.
    pub(super) fn suffix(&self) -> String {
        format!("{:08x}", self.number.wrapping_mul(0x9e37_79b9))
    }

    pub(super) fn acknowledge(&mut self, revision: i64) {
        (self.version, self.revision) = (self.version + 1, revision);
    }
}

/// A place in a template that differs between its copies.
#[derive(Clone, Copy)]
enum Mark {
    Name,
    /// Random digits that stay the same in all versions of an object.
    Random,
    /// Random digits that change with each version.
    Changing,
}

/// A value of which objects are copies.
pub(super) struct Template {
    /// The beginning of the keys of its copies.
    pub(super) stem: Bytes,
    value: Bytes,
    marks: Vec<(usize, Mark)>,
}

impl Template {
    /// The Pod, with this encoding of [`POD`] as its value.
    pub(super) fn pod(value: Vec<u8>) -> Self {
        let mark = |(offset, word): (usize, &[u8])| match word {
            b"OWN-NAME" => Some((offset, Mark::Name)),
            b"RANDOMID" => Some((offset, Mark::Random)),
            b"CHANGING" => Some((offset, Mark::Changing)),
            _ => None,
        };
        let marks = value.windows(MARK_BYTES).enumerate().filter_map(mark).collect();
        Self { stem: "/registry/pods/shop/web-6d4cf56db6-".into(), value: value.into(), marks }
    }

    /// The next version of a copy.
    pub(super) fn value(&self, object: &Object) -> Bytes {
        let mut value = self.value.to_vec();
        for &(offset, mark) in &self.marks {
            let digits = match mark {
                Mark::Name => object.suffix(),
                Mark::Random => random_digits((object.number, offset, 0_u64)),
                Mark::Changing => random_digits((object.number, offset, object.version + 1)),
            };
            value[offset..offset + MARK_BYTES].copy_from_slice(digits.as_bytes());
        }
        value.into()
    }
}

/// Eight hexadecimal digits, which are the same in every run.
pub(super) fn random_digits(seed: impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    seed.hash(&mut hasher);
    format!("{:08x}", hasher.finish() >> 32)
}

/// The templates of a database. Objects take them in turn.
pub(super) struct Templates(Vec<Template>);

impl Templates {
    /// The Pod, in the protobuf that the API server stores.
    pub(super) fn built_in() -> Result<Self> {
        let value = k8s::encode(&serde_json::from_str(POD)?).map_err(|error| anyhow!("{error}"))?;
        Ok(Self(vec![Template::pod(value)]))
    }

    /// The newest values below `/registry/` in a backup.
    pub(super) fn of_backup(path: &Path) -> Result<Self> {
        let read = || -> Result<_> {
            let backup = Import::open(Arc::new(OpenFile::open(path)?))?;
            let (mut catalog, mut found) = (Scan::new(backup)?.run(|_| {})?, Vec::new());
            let mut next = Some(with_prefix(&REGISTRY.into()));
            while let Some(page) = next {
                let answer = catalog.range(&page)?;
                next = api::paging::next_page(page, &answer);
                found.extend(answer.kvs);
            }
            Ok(found)
        };
        let path = path.display();
        let found = read().with_context(|| format!("--objects: cannot read the backup {path}"))?;
        ensure!(
            found.iter().any(|pair| !pair.value.is_empty()),
            "--objects: {path} has no values below {REGISTRY}; name a backup of Kubernetes"
        );
        let template = |pair: pb::KeyValue| {
            let stem = [&pair.key[..], b"-"].concat().into();
            Template { stem, value: pair.value, marks: Vec::new() }
        };
        Ok(Self::shuffled(found.into_iter().map(template).collect()))
    }

    /// Mixes the resources, because a run may need only the first templates.
    fn shuffled(mut templates: Vec<Template>) -> Self {
        templates.sort_by_cached_key(|template| random_digits(&template.stem));
        Self(templates)
    }

    pub(super) fn of(&self, number: u32) -> &Template {
        &self.0[number as usize % self.0.len()]
    }

    /// New objects whose values have at least `bytes` in all.
    pub(super) fn objects(&self, bytes: u64, at_least: usize) -> Vec<Object> {
        let (mut objects, mut sum) = (Vec::new(), 0);
        while sum < bytes || objects.len() < at_least {
            let number = objects.len() as u32;
            sum += self.of(number).value.len() as u64;
            objects.push(Object::new(&self.of(number).stem, number));
        }
        objects
    }

    /// The bytes of one version of each of these objects.
    pub(super) fn bytes(&self, objects: &[Object]) -> u64 {
        objects.iter().map(|object| self.of(object.number).value.len() as u64).sum()
    }

    /// The prefix of each resource, such as `/registry/pods/`. None begins with another.
    pub(super) fn prefixes(&self) -> Vec<Bytes> {
        let prefix = |Template { stem, .. }: &Template| {
            let slash = stem[REGISTRY.len()..].iter().position(|byte| *byte == b'/');
            stem.slice(..slash.map_or(stem.len(), |slash| REGISTRY.len() + slash + 1))
        };
        let all: BTreeSet<Bytes> = self.0.iter().map(prefix).collect();
        let mut all = Vec::from_iter(all);
        all.dedup_by(|later, earlier| later.starts_with(earlier));
        all
    }
}

pub(super) fn with_prefix(prefix: &Bytes) -> pb::RangeRequest {
    let (key, range_end) = api::prefix_range(prefix);
    pb::RangeRequest { key, range_end, ..<_>::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The templates of a backup with `count` objects of each resource.
    fn of_backup(resources: &[&str], count: i64, value_bytes: usize) -> Templates {
        let row = |number: i64| {
            let (main, resource) = (number + 2, resources[(number / count) as usize]);
            let key = format!("{REGISTRY}{resource}/{main}").into();
            let value = vec![7; value_bytes].into();
            let pair = pb::KeyValue { key, value, mod_revision: main, ..<_>::default() };
            let key = [&main.to_be_bytes()[..], b"_", &[0; 8]].concat().into();
            Ok(api::history::HistoryRow { key, value: api::Message::encode_to_vec(&pair).into() })
        };
        let mut bytes = Vec::new();
        let append = |part: &[u8]| {
            bytes.extend_from_slice(part);
            Ok(())
        };
        let rows = || (0..count * resources.len() as i64).map(row);
        backup::write(&backup::Metadata::default(), rows, append).expect("a backup");
        let file = tempfile::NamedTempFile::new().expect("create a file");
        std::fs::write(file.path(), bytes).expect("write the file");
        Templates::of_backup(file.path()).expect("read the backup")
    }

    #[test]
    fn all_objects_of_a_backup_are_templates_even_beyond_one_page() {
        assert_eq!(of_backup(&["pods"], 5, 1 << 20).0.len(), 5);
    }

    #[test]
    fn a_part_of_a_backup_has_its_mix_of_resources() {
        let objects = of_backup(&["configmaps", "pods"], 500, 10).objects(0, 100);
        let pods = objects.iter().filter(|it| it.key.starts_with(b"/registry/pods/")).count();
        assert!((30..70).contains(&pods), "{pods} of 100 objects are Pods");
    }

    #[test]
    fn copies_of_the_pod_differ_and_have_the_name_of_their_key() {
        let templates = Templates::built_in().expect("encode the Pod");
        let mut objects = templates.objects(0, 2);
        let first = templates.of(0).value(&objects[0]);
        assert!((3000..5000).contains(&first.len()), "{} bytes", first.len());
        objects[0].acknowledge(2);
        for object in &objects {
            let value = templates.of(object.number).value(object);
            assert_ne!(value, first);
            let (key, text) =
                (String::from_utf8_lossy(&object.key), String::from_utf8_lossy(&value));
            assert!(text.contains(key.rsplit('/').next().expect("a name")), "{key}");
            assert!(["OWN-NAME", "RANDOMID", "CHANGING"].iter().all(|mark| !text.contains(mark)));
        }
        assert_eq!(templates.prefixes(), ["/registry/pods/"]);
    }
}
