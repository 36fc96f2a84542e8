//! An index of all permissions by their keys. A check visits only the ranges that contain its keys.

use api::auth::{PermissionType, Role, User};
use mvcc::{KeyRange, RangeEnd, RangeMap};

/// The permissions of all users. It knows users and roles by their positions in their lists.
#[derive(Debug)]
pub(super) struct Grants {
    /// For each range, the roles that may read it and those that may write it, in ascending order.
    ranges: RangeMap<[Vec<usize>; 2]>,
    /// The roles of each user, in ascending order.
    roles_of_users: Vec<Vec<usize>>,
}

impl Grants {
    /// `roles` must be sorted by name.
    pub(super) fn new(users: &[User], roles: &[Role]) -> Self {
        let mut ranges = RangeMap::<[Vec<usize>; 2]>::default();
        for (index, role) in roles.iter().enumerate() {
            for perm in &role.key_permission {
                let range = KeyRange::new(&perm.key, &perm.range_end);
                ranges.update(&range, &mut |[readers, writers]| {
                    if perm.perm_type() != PermissionType::Write {
                        readers.push(index);
                    }
                    if perm.perm_type() != PermissionType::Read {
                        writers.push(index);
                    }
                    true
                });
            }
        }
        let mut roles_of_users = Vec::new();
        for user in users {
            let mut indexes = Vec::new();
            for name in &user.roles {
                indexes.extend(roles.binary_search_by(|role| role.name.cmp(name)).ok());
            }
            api::sort::by(&mut indexes, Ord::cmp);
            roles_of_users.push(indexes);
        }
        Self { ranges, roles_of_users }
    }

    /// Whether the permissions of a user together contain all keys of `wanted`.
    pub(super) fn cover(&self, user: usize, access: PermissionType, wanted: &KeyRange) -> bool {
        let own = &self.roles_of_users[user];
        let side = usize::from(access != PermissionType::Read);
        let (mut next, end) = wanted.interval();
        loop {
            let mut furthest = None;
            // The second condition lets a permission contain an empty or reversed range.
            let helps = |other: &RangeEnd| other.is_after(&next) || *other >= end;
            self.ranges.search(&next, &helps, &mut |other, roles| {
                if furthest < Some(other) && intersect(own, &roles[side]) {
                    furthest = Some(other);
                }
            });
            match furthest {
                Some(other @ RangeEnd::Before(key)) if *other < end => next = key.clone(),
                other => return other.is_some(),
            }
        }
    }
}

/// Whether two sorted lists have a common item.
fn intersect(a: &[usize], b: &[usize]) -> bool {
    let (short, long) = if a.len() <= b.len() { (a, b) } else { (b, a) };
    short.iter().any(|item| long.binary_search(item).is_ok())
}

#[cfg(test)]
mod tests {
    use api::Bytes;
    use api::auth::Permission;

    use super::*;

    /// The key and the end of `a`, `a..c` or `a..`.
    fn keys(text: &str) -> (Bytes, Bytes) {
        let (key, end) = match text.split_once("..") {
            None => (text, ""),
            Some((from, "")) => (from, "\0"),
            Some(both) => both,
        };
        (key.to_owned().into(), end.to_owned().into())
    }

    fn role(name: String, ranges: &str) -> Role {
        let perm = |(key, range_end)| Permission { key, range_end, ..Permission::default() };
        Role { name, key_permission: ranges.split_whitespace().map(keys).map(perm).collect() }
    }

    #[test]
    fn several_permissions_may_cover_a_range_together() {
        for (allowed, wanted, covered) in [
            ("a", "a", true),
            ("a", "b", false),
            ("a..c", "b", true),
            ("a..c", "c", false),
            ("a..c", "a..c", true),
            ("a..c", "a..d", false),
            ("a..c", "a..", false),
            ("a..", "b..", true),
            ("b..", "a..", false),
            ("a..c c..e", "b..d", true),
            ("c..e a..c", "a..e", true),
            ("a..c d..e", "a..e", false),
            ("a..e b..c d..", "a..", true),
            ("a..z b c d", "e", true),
            ("a a\0..c", "a..c", true),
            ("a..c", "d..b", true),
            ("a..c", "e..d", false),
            ("e..g", "d..b", false),
            ("", "a", false),
            ("", "a..b", false),
        ] {
            // The first user has all ranges in one role, the second each in a role of its own.
            let mut roles = vec![role("all".into(), allowed), role("foreign".into(), "a.. a..c")];
            let parts = allowed.split_whitespace().enumerate();
            roles.extend(parts.map(|(n, range)| role(format!("part{n}"), range)));
            let users = [&roles[..1], &roles[2..]].map(|roles| {
                let roles = roles.iter().rev().map(|role| role.name.clone()).collect();
                User { roles, ..User::default() }
            });
            let grants = Grants::new(&users, &roles);
            let (key, end) = keys(wanted);
            for user in 0..2 {
                let may = |access| grants.cover(user, access, &KeyRange::new(&key, &end));
                assert_eq!(may(PermissionType::Read), covered, "{wanted} in {allowed}");
                assert!(!may(PermissionType::Write));
            }
        }
    }
}
