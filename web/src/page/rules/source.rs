//! The kind of server that the page comes from, which determines where members run.

/// The kind of server that the page comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// A hub. The members run in pages, some of them in this one.
    #[default]
    Hub,
    /// A public hub. It works like `Hub`, but members encrypt their messages so that it cannot read
    /// them.
    UntrustedHub,
    /// A static web host. The members run in pages of this browser, and are connected within it.
    Static,
    /// `kvorum server`. The members are servers, and the page is only a client of their cluster.
    Server,
    /// A branch: a local copy of a server's keys. Its only member runs in this page, and connects
    /// to nothing.
    Branch,
}

impl Source {
    /// Whether pages of this source run members together with other tabs.
    pub fn runs_members(self) -> bool {
        !matches!(self, Self::Server | Self::Branch)
    }

    /// Whether members on other machines can join the cluster.
    pub fn is_reached_by_others(self) -> bool {
        !matches!(self, Self::Static | Self::Branch)
    }

    /// The label of the connection status in the page's header.
    pub fn title(self) -> &'static str {
        match self {
            Self::Hub | Self::UntrustedHub => "Hub",
            Self::Static => "Relay for tabs",
            Self::Server | Self::Branch => "Server",
        }
    }

    /// The noun for this kind of server, for use in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Hub | Self::UntrustedHub => "hub",
            Self::Static => "browser",
            Self::Server | Self::Branch => "server",
        }
    }
}
