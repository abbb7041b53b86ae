//! Has [`dtt_embed::exit`] run after the program's own exit handlers and destructors, which may still use the nodes.

/// A linker takes the handler from the static library only if something refers to it.
pub(crate) fn link_handler() {
    #[cfg(all(unix, not(target_vendor = "apple")))]
    std::hint::black_box(&HANDLER);

    // A linker may turn Apple's initializers into offsets, and then refuses a reference to one. This function is in the same object file.
    #[cfg(target_vendor = "apple")]
    std::hint::black_box(register as extern "C" fn());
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
#[inline(never)]
extern "C" fn register() {
    dtt_embed::exit::register();
}
