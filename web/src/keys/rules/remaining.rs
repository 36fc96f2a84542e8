//! The time that a lease has left, in words.

/// The units, each with its seconds.
const UNITS: [(&str, i64); 4] = [("d", 86_400), ("h", 3600), ("min", 60), ("s", 1)];

/// Formats seconds with their two largest units: `9 min 58 s`.
pub fn text(seconds: i64) -> String {
    match UNITS.windows(2).find(|pair| seconds >= pair[0].1) {
        Some([(large, size), (small, part)]) => {
            format!("{} {large} {} {small}", seconds / size, seconds % size / part)
        }
        _ => format!("{} s", seconds.max(0)),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_time_has_two_units() {
        let texts = [-1, 59, 60, 3599, 3660, 90_000].map(super::text);
        assert_eq!(texts, ["0 s", "59 s", "1 min 0 s", "59 min 59 s", "1 h 1 min", "1 d 1 h"]);
    }
}
