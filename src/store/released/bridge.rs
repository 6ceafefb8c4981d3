//! Connects a wide trait of a release with the narrow traits of the library, in both directions.

/// Defines the trait `$old` with the listed methods, each under the narrow trait that has it. `$new` includes all narrow traits.
///
/// - Every `$new` is an `$old`, so other programs can call the library's types.
/// - `$convert` turns an `$old` into a `$new`, so the library can call the types of other programs. The library's own types convert to
///   themselves, and so keep the methods that are not in the list.
/// - `@fallbacks` gives these methods to the types of other programs. It names the same narrow traits, in the same order. In its bodies,
///   `self.0` is the `$old`.
///
/// A `macro_rules` group repeats only if it has a variable. So `async` has an optional lifetime, which is never given.
#[macro_export]
macro_rules! released_trait {
    (
        $(#[$doc:meta])*
        trait $old:ident: $convert:ident -> $new:ident;
        $($topic:ident {
            $($(async $($a:lifetime)?)? fn $name:ident(&self $(, $arg:ident: $type:ty)*) -> $result:ty;)*
            $(default $(async $($d_a:lifetime)?)? fn $d_name:ident(&$this:ident $(, $d_arg:ident: $d_type:ty)*) -> $d_result:ty {
                $($body:tt)*
            })*
        })+
        @fallbacks
        $($same_topic:ident { $($fallback:tt)* })+
    ) => {
        $(#[$doc])*
        #[async_trait::async_trait]
        pub trait $old: Send + Sync + 'static {
            $(
                $($(async $($a)?)? fn $name(&self $(, $arg: $type)*) -> $result;)*
                $($(async $($d_a)?)? fn $d_name(&$this $(, $d_arg: $d_type)*) -> $d_result { $($body)* })*
            )+

            #[doc(hidden)]
            fn $convert(self: std::sync::Arc<Self>) -> std::sync::Arc<dyn $new> {
                std::sync::Arc::new(Bridge(self))
            }
        }

        #[async_trait::async_trait]
        impl<T: $new> $old for T {
            $(
                $($(async $($a)?)? fn $name(&self $(, $arg: $type)*) -> $result {
                    $topic::$name(self $(, $arg)*) $(.await $($a)?)?
                })*
                $($(async $($d_a)?)? fn $d_name(&self $(, $d_arg: $d_type)*) -> $d_result {
                    $topic::$d_name(self $(, $d_arg)*) $(.await $($d_a)?)?
                })*
            )+

            fn $convert(self: std::sync::Arc<Self>) -> std::sync::Arc<dyn $new> {
                self
            }
        }

        /// A type of another program.
        struct Bridge<T: ?Sized>(std::sync::Arc<T>);

        $(
            #[async_trait::async_trait]
            impl<T: $old + ?Sized> $same_topic for Bridge<T> {
                $($(async $($a)?)? fn $name(&self $(, $arg: $type)*) -> $result {
                    T::$name(&self.0 $(, $arg)*) $(.await $($a)?)?
                })*
                $($(async $($d_a)?)? fn $d_name(&self $(, $d_arg: $d_type)*) -> $d_result {
                    T::$d_name(&self.0 $(, $d_arg)*) $(.await $($d_a)?)?
                })*
                $($fallback)*
            }
        )+
    };
}
