//! The SHA-256 at the end of a backup. Native builds take it from ring, which is twice as fast as
//! sha2 on a processor without instructions for SHA. In wasm, sha2 needs no C compiler.

#[cfg(not(target_arch = "wasm32"))]
use ring::digest::{Context, SHA256};
#[cfg(target_arch = "wasm32")]
use sha2::{Digest as _, Sha256 as Context};

pub(crate) struct FileHash(Context);

impl Default for FileHash {
    #[cfg(not(target_arch = "wasm32"))]
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }

    #[cfg(target_arch = "wasm32")]
    fn default() -> Self {
        Self(Context::new())
    }
}

impl FileHash {
    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        #[cfg(not(target_arch = "wasm32"))]
        return self.0.finish().as_ref().to_vec();
        #[cfg(target_arch = "wasm32")]
        return self.0.finalize().to_vec();
    }
}
