//! Has [`dtt_embed::exit`] run after the program's own exit handlers and destructors, which may still use the nodes.

/// A linker takes the handler from the static library only if something refers to it.
pub(crate) fn link_handler() {
    #[cfg(unix)]
    std::hint::black_box(&HANDLER);
}

/// The lowest priority runs last, and those of programs begin at 101. That matters with the static library.
#[cfg(all(unix, not(target_vendor = "apple")))]
#[used]
#[unsafe(link_section = ".fini_array.00100")]
static HANDLER: extern "C" fn() = dtt_embed::exit::close_nodes;

/// Apple's loader runs no finalizers. Exit handlers run in reverse order, so one that is registered at load time comes last.
#[cfg(target_vendor = "apple")]
#[used]
#[unsafe(link_section = "__DATA,__mod_init_func")]
static HANDLER: extern "C" fn() = register;

#[cfg(target_vendor = "apple")]
extern "C" fn register() {
    dtt_embed::exit::register();
}
