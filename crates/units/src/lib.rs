//! Quantities as people read and write them: durations in flags, and the progress of long work.

pub mod duration;
pub mod progress;
