//! The macro that turns one declaration per flag into a typed field and a description.

/// Defines `Flags` with the values, `FLAG` with the descriptions under the same field names, and
/// `LISTED` with the descriptions in order.
macro_rules! flags {
    ($($(#[doc = $help:literal])+ $vis:vis $field:ident: $type:ty = $default:expr, $group:ident;)+) => {
        /// The value of each flag: the given one, or else the default.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct Flags {
            $($(#[doc = $help])+ $vis $field: $type,)+
        }

        impl Flags {
            pub(crate) fn read(settings: &Settings) -> Self {
                Self { $($field: settings.value(&FLAG.$field),)+ }
            }
        }

        pub(crate) struct Descriptions {
            $(pub(crate) $field: Flag,)+
        }

        pub(crate) static FLAG: Descriptions = Descriptions {
            $($field: Flag {
                name: {
                    const FIELD: &str = stringify!($field);
                    const NAME: [u8; FIELD.len()] = super::declare::with_dashes(FIELD);
                    let Ok(name) = str::from_utf8(&NAME) else { unreachable!() };
                    name
                },
                kind: <$type as Value>::KIND,
                default: $default,
                status: Status::Supported,
                group: Group::$group,
                // Each line of a doc comment begins with a space.
                help: concat!($($help),+).trim_ascii_start(),
            },)+
        };

        pub(super) static LISTED: &[Flag] = &[$(FLAG.$field),+];
    };
}
pub(super) use flags;

/// Replaces the underscores in a field name of `N` bytes.
pub(super) const fn with_dashes<const N: usize>(field: &str) -> [u8; N] {
    let mut name = [b'-'; N];
    let mut at = 0;
    while at < N {
        if field.as_bytes()[at] != b'_' {
            name[at] = field.as_bytes()[at];
        }
        at += 1;
    }
    name
}
