//! `Debug` for types that hold secrets, tasks or connections.

/// Implements `Debug` with only the listed values, in which `$this` is the object.
macro_rules! debug_only {
    ($name:ident $(<$life:lifetime>)?, |$this:pat_param| { $($field:ident: $value:expr),* }) => {
        impl std::fmt::Debug for $name $(<$life>)? {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let $this = self;
                f.debug_struct(stringify!($name))
                    $(.field(stringify!($field), &$value))*
                    .finish_non_exhaustive()
            }
        }
    };
}

pub(crate) use debug_only;
