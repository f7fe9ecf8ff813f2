//! What a map shows, and what the place search finds: areas, lines and named points.

use proto::Point;
use serde::{Deserialize, Serialize};

/// Maximum number of points of a feature, so that it fits into a frame of the file. Longer lines
/// are thinned.
pub(crate) const POINTS_MAX: usize = 40_000;

/// An area, a line or a point of the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Feature {
    pub(crate) kind: Kind,
    /// May be empty. For an address, the house number. One without it marks a postcode.
    pub(crate) name: String,
    /// The street of an address or a named place. May be empty.
    pub(crate) street: String,
    /// The house number of a named place. May be empty.
    pub(crate) number: String,
    /// Its other names, separated by semicolons.
    pub(crate) aliases: String,
    /// The town of its postal address. May be empty.
    pub(crate) town: String,
    /// Its postcode and a line feed, if it has one, and then further words of its postal address.
    /// Files from before 0.3.0 have a space in place of the line feed.
    pub(crate) postal: String,
    /// At least one point. The ring of an area runs clockwise, and that of a hole the other way.
    /// The sea is to the right of a coast. A named point has the place of its label, and then its
    /// entrance if that is elsewhere.
    pub(crate) line: Vec<Point>,
}

impl Feature {
    /// Returns its postcode, and the further words of its postal address. Either may be empty.
    pub(crate) fn postal_parts(&self) -> (&str, &str) {
        self.postal.split_once('\n').unwrap_or(("", &self.postal))
    }

    pub(crate) fn nameless(kind: Kind, line: Vec<Point>) -> Self {
        let [name, street, number, aliases, town, postal] = Default::default();
        Self { kind, name, street, number, aliases, town, postal, line }
    }
}

/// The geometry of a kind of feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Geometry {
    Area,
    Line,
    /// A line whose name is an address.
    Street,
    Point,
}

macro_rules! kinds {
    ($($kind:ident $name:literal $form:ident $zoom:literal;)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub(crate) enum Kind {
            $($kind),*
        }

        impl Kind {
            /// Returns the name that tiles use.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name),*
                }
            }

            pub(crate) const fn form(self) -> Geometry {
                match self {
                    $(Self::$kind => Geometry::$form),*
                }
            }

            /// Returns true if houses can be named after it.
            pub(crate) const fn is_way(self) -> bool {
                matches!(self.form(), Geometry::Street) || matches!(self, Self::Square | Self::Path)
            }

            pub(crate) const fn is_locality(self) -> bool {
                matches!(self, Self::Town | Self::Village | Self::District)
            }

            /// Returns the lowest zoom whose tiles have this kind.
            pub(crate) const fn zoom_min(self) -> u8 {
                match self {
                    $(Self::$kind => $zoom),*
                }
            }
        }
    };
}

kinds! {
    Water "WATER" Area 4;
    Park "PARK" Area 8;
    Square "SQUARE" Area 14;
    Building "BUILDING" Area 14;
    Coast "COAST" Line 4;
    River "RIVER" Line 10;
    Rail "RAIL" Line 11;
    Path "PATH" Line 15;
    Motorway "MOTORWAY" Street 4;
    Highway "HIGHWAY" Street 8;
    MainStreet "MAIN_STREET" Street 10;
    Street "STREET" Street 12;
    Lane "LANE" Street 13;
    Town "TOWN" Point 6;
    Village "DISTRICT" Point 11;
    District "DISTRICT" Point 11;
    Airport "AIRPORT" Point 9;
    Terminal "AIRPORT" Point 9;
    Station "STATION" Point 12;
    Hospital "HOSPITAL" Point 13;
    Lake "LAKE" Point 13;
    Garden "GARDEN" Point 14;
    Hotel "HOTEL" Point 15;
    Sight "SIGHT" Point 15;
    Business "BUSINESS" Point 16;
    Address "ADDRESS" Point 16;
    // Any other named node or area. Files never have it: the build drops it or makes it a
    // `Business`.
    OtherPlace "BUSINESS" Point 16;
}
