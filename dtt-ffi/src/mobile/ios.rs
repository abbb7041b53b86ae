//! iOS has hardly anything of macOS's framework SystemConfiguration, and the App Store refuses apps that call the rest. Some
//! dependencies do so, to read the system's DNS servers and the kinds of interfaces. These functions take the framework's place and
//! say that nothing is known. dtt does not need the DNS servers, since it resolves names by `getaddrinfo`. `tools/dist/xcframework` looks
//! whether a function is missing.

#![allow(non_snake_case, non_upper_case_globals)]

use std::{ffi::c_void, ptr};

/// Functions that return an object, or null if there is none.
macro_rules! nothing {
    ($($name:ident)*) => {
        $(#[unsafe(no_mangle)]
        extern "C" fn $name() -> *const c_void {
            ptr::null()
        })*
    };
}

nothing! {
    SCDynamicStoreCopyValue SCDynamicStoreCreate SCDynamicStoreCreateWithOptions SCDynamicStoreGetTypeID
    SCDynamicStoreKeyCreateNetworkGlobalEntity SCDynamicStoreKeyCreateNetworkServiceEntity
    SCNetworkInterfaceGetBSDName SCNetworkInterfaceGetInterfaceType SCNetworkInterfaceGetLocalizedDisplayName
    SCNetworkProtocolGetConfiguration SCNetworkServiceCopyAll SCNetworkServiceCopyProtocol SCNetworkServiceGetInterface
    SCNetworkServiceGetName SCPreferencesCreate
}

unsafe extern "C" {
    static __CFConstantStringClassReference: c_void;
    fn CFArrayCreate(
        allocator: *const c_void,
        values: *const c_void,
        count: isize,
        callbacks: *const c_void,
    ) -> *const c_void;
}

/// This one never returns null: the list is empty.
#[unsafe(no_mangle)]
extern "C" fn SCNetworkInterfaceCopyAll() -> *const c_void {
    unsafe { CFArrayCreate(ptr::null(), ptr::null(), 0, ptr::null()) }
}

/// A constant string, as C compilers lay it out.
#[repr(C)]
pub(super) struct Constant {
    class: *const c_void,
    flags: usize,
    text: *const u8,
    length: usize,
}

// Nothing changes it.
unsafe impl Sync for Constant {}

/// Names of entries. They are made into keys before the store is opened.
macro_rules! names {
    ($($name:ident)*) => {
        $(#[unsafe(no_mangle)]
        static $name: &Constant = &Constant {
            class: &raw const __CFConstantStringClassReference,
            flags: 0x7c8, // ASCII, never freed
            text: concat!(stringify!($name), "\0").as_ptr(),
            length: stringify!($name).len(),
        };)*
    };
}

names! {
    kSCDynamicStoreDomainState kSCDynamicStorePropNetPrimaryService kSCDynamicStoreUseSessionKeys kSCEntNetDNS kSCEntNetIPv4
    kSCNetworkProtocolTypeIPv4 kSCNetworkProtocolTypeIPv6 kSCPropNetDNSServerAddresses
}
