//! The garbage collector. It deletes objects whose owner is gone, and the contents of a namespace
//! that is being deleted, and then the namespace.

use super::Write;
use crate::api_server::Cache;
use crate::kind::{Kind, Stored};

pub(super) fn plan(cache: &Cache) -> Vec<Write> {
    let all = || Kind::ALL.into_iter().flat_map(|kind| cache.all(kind));
    let garbage = all().filter(|one| !one.object.is_terminating() && is_garbage(cache, one));
    let emptied = cache.all(Kind::Namespace).filter(|namespace| {
        namespace.object.is_terminating()
            && all().all(|one| one.name.namespace != namespace.name.name)
    });
    let writes = garbage.map(|one| Write::Delete(one.clone()));
    writes.chain(emptied.map(|namespace| Write::Remove(namespace.clone()))).collect()
}

pub(super) fn is_garbage(cache: &Cache, one: &Stored) -> bool {
    let namespace = cache.get(&Kind::Namespace.name("", &one.name.namespace));
    let reference = &one.json()["metadata"]["ownerReferences"][0];
    let is_orphan = Kind::of(reference).is_some_and(|kind| {
        let name = kind.name(&one.name.namespace, reference["name"].as_str().unwrap_or_default());
        // An owner that cannot be read still exists.
        cache.get(&name).map_or(!cache.has(&name), |owner| owner.uid() != one.owner())
    });
    is_orphan || namespace.is_some_and(|namespace| namespace.object.is_terminating())
}
