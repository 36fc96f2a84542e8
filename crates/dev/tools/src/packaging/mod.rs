//! Makes the site, the npm package and the project for Cloudflare from the wasm
//! modules and the scripts beside them.
//!
//! Each product starts from the same modules: `bindgen` writes their JavaScript, `generated` puts
//! that beside the package's scripts, and `link` collects what the entry points import. `site`,
//! `package` and `edge` lay the files out, `bundle` gives them to esbuild, and `dist` adds the
//! program, the `deb`, the `wheel` and the modules of `go`.

mod archive;
pub(crate) mod bindgen;
pub(crate) mod bundle;
mod deb;
pub(crate) mod dist;
pub(crate) mod edge;
mod function_order;
pub(crate) mod generated;
pub(crate) mod go;
pub(crate) mod hooks;
mod import_names;
pub(crate) mod imports;
pub(crate) mod link;
pub(crate) mod manual;
pub(crate) mod package;
pub(crate) mod site;
mod size;
pub(crate) mod wheel;
