//! Draws QR codes.

use qrcodegen::{QrCode, QrCodeEcc};
use wasm_bindgen::prelude::*;

/// The width of the margin in squares, as the standard requires.
const MARGIN: i32 = 4;

/// A QR code as a drawing.
#[wasm_bindgen(getter_with_clone)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drawing {
    /// The drawing's width and height, with the margin.
    pub size: i32,
    /// The SVG path of the dark squares.
    pub path: String,
}

/// Draws a text; `None` if it is too long for a QR code.
#[wasm_bindgen(js_name = drawQrCode)]
pub fn draw(text: &str) -> Option<Drawing> {
    let code = QrCode::encode_binary(text.as_bytes(), QrCodeEcc::Low).ok()?;
    let (size, mut path) = (code.size(), String::new());
    for y in 0..size {
        let mut x = 0;
        while x < size {
            let dark = (x..size).take_while(|x| code.get_module(*x, y)).count() as i32;
            if dark > 0 {
                path += &format!("M{} {}h{dark}v1h-{dark}z", x + MARGIN, y + MARGIN);
            }
            x += dark + 1;
        }
    }
    Some(Drawing { size: size + 2 * MARGIN, path })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_has_three_finder_patterns() {
        let Drawing { size, path } = draw("https://a.example/#join=0123").expect("the URL fits");
        // The second smallest size has 25 modules.
        assert_eq!(size, 25 + 2 * MARGIN);
        assert!(path.starts_with("M4 4h7v1h-7z"), "{path}");
        for corner in ["M22 4h7v1h-7z", "M4 22h7v1h-7z"] {
            assert!(path.contains(corner), "{corner} in {path}");
        }
        assert_ne!(draw("https://a.example/#join=0124").map(|other| other.path), Some(path));
        assert_eq!(draw(&"x".repeat(3000)), None);
    }
}
