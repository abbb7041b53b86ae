plugins {
    id("com.android.application") version "9.1.1"
    // The Android plugin compiles Kotlin itself. This line only selects the version.
    kotlin("android") version "2.5.0" apply false
}

android {
    namespace = "org.example.team"
    compileSdk = 36
    defaultConfig {
        minSdk = 26
        targetSdk = 36
        testInstrumentationRunner = "androidx.test.runner.AndroidJUnitRunner"
    }
    compileOptions {
        sourceCompatibility = JavaVersion.VERSION_17
        targetCompatibility = JavaVersion.VERSION_17
    }
}

dependencies {
    implementation("dtt:dtt-android:0.2.0")
    // Local unit tests run on this computer. The jar of `make jar` has its native library, which the AAR lacks.
    testImplementation("dtt:dtt:0.2.0")
    testImplementation("junit:junit:4.13.2")
    androidTestImplementation("androidx.test:runner:1.7.0")
}
