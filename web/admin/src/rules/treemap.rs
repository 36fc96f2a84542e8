//! Lays out rectangles with given areas so that they are nearly square: the squarified treemap of
//! Bruls, Huizing and van Wijk.

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rect {
    pub(crate) x: f64,
    pub(crate) y: f64,
    pub(crate) width: f64,
    pub(crate) height: f64,
}

impl Rect {
    /// The style that places this rectangle in an element that stands for `outer`.
    pub(crate) fn style(self, outer: Self) -> String {
        let (left, top) = ((self.x - outer.x) / outer.width, (self.y - outer.y) / outer.height);
        let [left, top, width, height] =
            [left, top, self.width / outer.width, self.height / outer.height].map(|n| 100.0 * n);
        format!("left:{left:.2}%;top:{top:.2}%;width:{width:.2}%;height:{height:.2}%")
    }
}

/// Divides a rectangle in the proportion of `sizes`, which are above 0, and at best descend.
pub(crate) fn layout(sizes: &[u64], mut free: Rect) -> Vec<Rect> {
    let scale = free.width * free.height / sizes.iter().sum::<u64>() as f64;
    let areas: Vec<f64> = sizes.iter().map(|size| *size as f64 * scale).collect();
    let (mut rest, mut rects) = (&areas[..], Vec::new());
    while !rest.is_empty() {
        let (is_wide, side) = (free.width >= free.height, free.width.min(free.height).max(1e-9));
        let thickness = |row: &[f64]| row.iter().sum::<f64>() / side;
        let worst = |row: &[f64]| {
            let square = thickness(row).powi(2);
            row.iter().map(|area| (square / area).max(area / square)).fold(0.0, f64::max)
        };
        let count = (1..rest.len()).find(|&n| worst(&rest[..=n]) > worst(&rest[..n]));
        let (row, others) = rest.split_at(count.unwrap_or(rest.len()));
        let (thickness, mut offset) = (thickness(row), 0.0);
        for length in row.iter().map(|area| area / thickness) {
            rects.push(match is_wide {
                true => Rect { y: free.y + offset, width: thickness, height: length, ..free },
                false => Rect { x: free.x + offset, width: length, height: thickness, ..free },
            });
            offset += length;
        }
        free = match is_wide {
            true => Rect { x: free.x + thickness, width: free.width - thickness, ..free },
            false => Rect { y: free.y + thickness, height: free.height - thickness, ..free },
        };
        rest = others;
    }
    rects
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rectangles_have_their_areas_and_do_not_overlap() {
        let sizes = [6, 6, 4, 3, 2, 2, 1];
        let rects = layout(&sizes, Rect { x: 1.0, y: 2.0, width: 6.0, height: 4.0 });
        let overlap = |a: &Rect, b: &Rect| {
            let across = (a.x + a.width).min(b.x + b.width) - a.x.max(b.x);
            across.max(0.0) * ((a.y + a.height).min(b.y + b.height) - a.y.max(b.y)).max(0.0)
        };
        for (rect, size) in rects.iter().zip(sizes) {
            let covered: f64 = rects.iter().map(|other| overlap(rect, other)).sum();
            assert!((covered - size as f64).abs() < 1e-9, "{rect:?}");
            assert!(rect.x + rect.width < 7.001 && rect.y + rect.height < 6.001);
            assert!((rect.width / rect.height).max(rect.height / rect.width) < 3.0);
        }
    }
}
