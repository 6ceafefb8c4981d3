//! Names of fields that the compiler checks, for JSON that has to stay untyped: merge patches, and objects with all their fields.

/// The names of these fields of a struct.
#[macro_export]
macro_rules! fields {
    ($whole:ty, $($name:ident),+) => {{
        const _: fn(&$whole) = |whole| {
            $(let _ = &whole.$name;)+
        };
        [$(stringify!($name)),+]
    }};
}

/// The name of this field of a struct.
#[macro_export]
macro_rules! field {
    ($whole:ty, $name:ident) => {
        $crate::views::fields::fields!($whole, $name)[0]
    };
}

pub use {field, fields};
