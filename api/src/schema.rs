//! Enums whose values are explained in the API document.

/// Defines an enum whose values are words. Its schema explains each value with the comment of the
/// variant, which `derive(ToSchema)` leaves out.
macro_rules! api_enum {
    (
        $(#[doc = $about:literal])+
        #[serde($($names:tt)+)]
        pub enum $name:ident {
            $($(#[doc = $meaning:literal])+ $(#[serde($($unknown:tt)+)])? $variant:ident,)+
        }
    ) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde($($names)+)]
        pub enum $name {
            $($(#[doc = $meaning])+ $(#[serde($($unknown)+)])? $variant,)+
        }

        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let about = concat!($($about),+);
                let variants = [$(($name::$variant, concat!($($meaning),+))),+];
                proto::schema::explained(about, variants)
            }
        }
        impl ToSchema for $name {}
    };
}

pub(crate) use api_enum;
