//! Reads an archive through, to find out what can be restored, and what is missing or damaged.

use std::collections::BTreeMap;

use anyhow::Result;
use archive::{Catalog, Extent, Invalid, Survey};
use futures_util::StreamExt as _;

use super::objects::Archive;
use super::storage::Transient;

/// The result of reading a cluster's objects.
#[derive(Debug)]
pub struct Report {
    /// What can be restored.
    pub survey: Survey,
    /// The number of objects that were read and are intact.
    pub intact: usize,
    /// A line for each object that is missing or damaged.
    pub faults: Vec<String>,
}

impl Archive {
    /// Reads all objects of a catalog, and calls `progress` with the number that are done.
    ///
    /// # Errors
    /// Fails if an object cannot be judged: the storage is away, or the key is not given.
    pub async fn verify(
        &self,
        cluster: &str,
        catalog: &Catalog,
        mut progress: impl FnMut(usize) + Send,
    ) -> Result<Report> {
        let (mut extents, mut faults) = (BTreeMap::new(), Vec::new());
        let mut parts = self.read_all(cluster, catalog.objects().collect());
        while let Some((name, part)) = parts.next().await {
            match part {
                Ok(part) => drop(extents.insert(name, Extent::from(&part))),
                Err(error) if is_damage(&error) => {
                    faults.push(format!("{name} cannot be read: {}", error.root_cause()));
                }
                Err(error) => return Err(error),
            }
            progress(extents.len() + faults.len());
        }
        let survey = Survey::new(catalog, &extents);
        faults.extend(survey.missing.iter().map(ToString::to_string));
        Ok(Report { survey, intact: extents.len(), faults })
    }
}

/// Whether a read has failed because of the object, and not because of the reader or the network.
pub(super) fn is_damage(error: &anyhow::Error) -> bool {
    !error.is::<Transient>()
        && !matches!(error.downcast_ref(), Some(Invalid::KeyMissing | Invalid::NewerFormat))
}
