//! The long form of each product, which runs all of its tests.

/// The name for the long forms of all products.
pub(super) const RELEASE: &str = "release";

pub(super) struct Product {
    /// The name for `--long`. It hides a long test of the same name, which must be one of `long`.
    pub(super) name: &'static str,
    /// The product's steps that no long test repeats.
    pub(super) steps: &'static [&'static str],
    pub(super) long: &'static [&'static str],
}

pub(super) const PRODUCTS: &[Product] = &[
    Product {
        name: "server",
        steps: &["native", "mutants", "go-modules"],
        long: &["fixtures", "native-kill", "next-build", "upgrade"],
    },
    Product {
        name: "page",
        steps: &["unit", "dev-site", "wasm", "imports", "size"],
        long: &["browser", "firefox", "webkit"],
    },
    Product { name: "package", steps: &[], long: &["package", "node"] },
    Product { name: "stores", steps: &[], long: &["edge"] },
    Product { name: "mixed", steps: &["mixed"], long: &["mixed"] },
    Product {
        name: "etcd",
        steps: &[],
        long: &[
            "etcd-suite",
            "robustness",
            "etcd-versions",
            "fault-calls",
            "clients",
            "soak",
            "renewals",
            "kubernetes",
            "kubernetes-load",
            "kubectl",
        ],
    },
];

/// The products that `--long NAME` tests. There are none if it names a single long test.
pub(super) fn named(name: &str) -> Vec<&'static Product> {
    PRODUCTS.iter().filter(|product| name == product.name || name == RELEASE).collect()
}

#[cfg(test)]
mod tests {
    use super::{RELEASE, named};
    use crate::test::STEPS;
    use crate::test::long::LONG_TESTS;

    #[test]
    fn a_release_runs_every_step_in_full() {
        let all = named(RELEASE);
        let steps: Vec<_> = all.iter().flat_map(|product| product.steps).collect();
        let long: Vec<_> = all.iter().flat_map(|product| product.long).collect();
        assert!(steps.iter().all(|name| STEPS.iter().any(|step| step.name == **name)));
        assert!(long.iter().all(|name| LONG_TESTS.iter().any(|test| test.name == **name)));
        for name in STEPS.iter().map(|step| &step.name) {
            assert!(steps.contains(&name) || long.contains(&name), "{name}");
        }
    }
}
