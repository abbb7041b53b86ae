/* The native half of Chat.java. tools/phones/test compiles examples/c/chat.c beside it, with `main` renamed to `chat`. */
#include <jni.h>

enum { MAX_ARGUMENTS = 8 };

void dtt_android_context(JNIEnv *env, jobject context);
int chat(int count, char **arguments);

JNIEXPORT jint JNICALL Java_Chat_run(JNIEnv *env, jclass type, jobject context, jobjectArray given) {
    (void)type;
    char *arguments[MAX_ARGUMENTS] = {"chat"};
    int count = 1;
    for (; count < MAX_ARGUMENTS && count <= (*env)->GetArrayLength(env, given); count++) {
        /* The texts are needed until the process ends. */
        arguments[count] = (char *)(*env)->GetStringUTFChars(env, (*env)->GetObjectArrayElement(env, given, count - 1), NULL);
    }
    dtt_android_context(env, context);
    return chat(count, arguments);
}
