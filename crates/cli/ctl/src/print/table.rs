//! Tables with centred headings and right-aligned cells.

use crate::go::shown;

/// Draws a table.
pub(crate) fn table(headings: &[&str], rows: &[Vec<String>]) -> String {
    let headings: Vec<String> =
        headings.iter().map(|name| name.to_uppercase().replace('_', " ")).collect();
    let rows: Vec<Vec<String>> =
        rows.iter().map(|row| row.iter().map(|cell| shown(cell)).collect()).collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.chain([headings[column].chars().count()]).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..headings.len()).map(width).collect();
    let rule = |left: &str, middle: &str, right: &str| {
        let lines: Vec<String> = widths.iter().map(|width| "─".repeat(width + 2)).collect();
        format!("{left}{}{right}\n", lines.join(middle))
    };
    let row = |cells: Vec<String>| format!("│ {} │\n", cells.join(" │ "));
    let heads = headings.iter().zip(&widths).map(|(name, &width)| format!("{name:^width$}"));
    let mut out = rule("┌", "┬", "┐") + &row(heads.collect());
    if !rows.is_empty() {
        out += &rule("├", "┼", "┤");
    }
    for cells in &rows {
        let cells = cells.iter().zip(&widths).map(|(cell, &width)| format!("{cell:>width$}"));
        out += &row(cells.collect());
    }
    out + &rule("└", "┴", "┘")
}
