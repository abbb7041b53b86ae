# JNA and the native library find classes, fields and methods by their names.
-keep class dtt.** { *; }
-keep class com.sun.jna.** { *; }
-keep class * extends com.sun.jna.** { *; }
# JNA reads the order of a structure's fields from @FieldOrder.
-keepattributes RuntimeVisibleAnnotations
-dontwarn java.awt.**
