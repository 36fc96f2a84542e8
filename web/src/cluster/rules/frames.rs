//! Draws each tab of the visitor's browser as a frame around its members.

use crate::cluster::rules::scene::Tab;

/// A rectangle in the units of the drawing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Area {
    /// The left edge.
    pub left: f64,
    /// The upper edge.
    pub top: f64,
    /// The right edge.
    pub right: f64,
    /// The lower edge.
    pub bottom: f64,
}

impl Area {
    fn union(self, other: Self) -> Self {
        Self {
            left: self.left.min(other.left),
            top: self.top.min(other.top),
            right: self.right.max(other.right),
            bottom: self.bottom.max(other.bottom),
        }
    }

    fn contains_middle_of(self, other: Self) -> bool {
        (self.left..self.right).contains(&f64::midpoint(other.left, other.right))
            && (self.top..self.bottom).contains(&f64::midpoint(other.top, other.bottom))
    }
}

/// A frame around members.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The tab of these members.
    pub tab: Tab,
    /// The name on the frame.
    pub title: &'static str,
    /// The space of the members and their captions.
    pub area: Area,
}

/// The frames for members with these tabs and areas. If one frame for a tab would enclose a member
/// of another, each member of that tab gets its own.
pub fn frames(members: &[(Option<Tab>, Area)]) -> Vec<Frame> {
    let mut frames = Vec::new();
    for (tab, of_one, of_several) in [
        (Tab::This, "this tab", "this tab"),
        // A page does not know whether two members share another tab.
        (Tab::Other, "another tab", "outside this tab"),
        (Tab::Closed, "closed tab", "closed"),
    ] {
        let own = || members.iter().filter(|member| member.0 == Some(tab)).map(|member| member.1);
        let Some(area) = own().reduce(Area::union) else { continue };
        let mut others = members.iter().filter(|member| member.0 != Some(tab));
        if own().count() > 1 && !others.any(|other| area.contains_middle_of(other.1)) {
            frames.push(Frame { tab, title: of_several, area });
        } else {
            frames.extend(own().map(|area| Frame { tab, title: of_one, area }));
        }
    }
    frames
}

#[cfg(test)]
mod tests {
    use super::*;

    fn titles(tabs: [Option<Tab>; 3]) -> Vec<&'static str> {
        let area = |left| Area { left, top: 0.0, right: left + 1.0, bottom: 1.0 };
        let members = Vec::from_iter(tabs.into_iter().zip([0.0, 2.0, 4.0].map(area)));
        frames(&members).into_iter().map(|frame| frame.title).collect()
    }

    #[test]
    fn a_frame_encloses_only_the_members_of_its_tab() {
        let [this, other] = [Tab::This, Tab::Other].map(Some);
        assert_eq!(titles([this, this, this]), ["this tab"]);
        assert_eq!(titles([this, this, other]), ["this tab", "another tab"]);
        assert_eq!(titles([this, None, this]), ["this tab", "this tab"]);
        assert!(titles([None; 3]).is_empty());
    }
}
