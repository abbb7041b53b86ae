//! The application's `Context`, for the dependencies that ask Android by Java. dtt resolves names by `getaddrinfo`, which needs none.

use std::{ffi::c_void, ptr, sync::Once};

use jni_sys::{JNI_OK, JNIEnv, jobject};

/// Gives the library the application's `Context`. Only the first call has an effect. `Android.kt` calls this before the first node
/// starts.
///
/// # Safety
///
/// `env` must belong to the calling thread, and `context` must be a valid reference to an `android.content.Context`.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn dtt_android_context(env: *mut JNIEnv, context: jobject) {
    static ONCE: Once = Once::new();
    // iroh wants both pointers to be valid for ever: so it gets a global reference, which nobody deletes.
    ONCE.call_once(|| unsafe {
        let mut vm = ptr::null_mut();
        if ((**env).v1_2.GetJavaVM)(env, &raw mut vm) != JNI_OK {
            return;
        }
        let context = ((**env).v1_2.NewGlobalRef)(env, context);
        iroh::dns::install_android_jni_context(vm.cast::<c_void>(), context.cast::<c_void>());
    });
}
