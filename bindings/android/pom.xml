<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars with which tools/test/android runs the AAR's classes. R8 and androidx come from Google's repository: add it to Maven's settings. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dtt</groupId>
  <artifactId>dtt-android-tests</artifactId>
  <version>0</version>

  <dependencies>
    <dependency>
      <groupId>org.robolectric</groupId>
      <artifactId>robolectric</artifactId>
      <version>4.19</version>
    </dependency>
    <dependency>
      <groupId>org.robolectric</groupId>
      <artifactId>android-all-instrumented</artifactId>
      <version>15-robolectric-12650502-i7</version>
    </dependency>
    <dependency>
      <groupId>junit</groupId>
      <artifactId>junit</artifactId>
      <version>4.13.2</version>
    </dependency>
    <!-- The AAR's POM names it. tools/dist/aar provides the libraries that it depends on. -->
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-coroutines-android</artifactId>
      <version>1.11.0</version>
      <exclusions>
        <exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- For the ViewModel of docs/languages/kotlin.md. -->
    <dependency>
      <groupId>androidx.lifecycle</groupId>
      <artifactId>lifecycle-viewmodel-android</artifactId>
      <version>2.11.1</version>
      <type>aar</type>
      <!-- This leaves androidx.collection, which its ViewModelStore needs. -->
      <exclusions>
        <exclusion><groupId>androidx.core</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.jetbrains.kotlin</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.jetbrains.kotlinx</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>com.android.tools</groupId>
      <artifactId>r8</artifactId>
      <version>9.6.3</version>
    </dependency>
  </dependencies>
</project>
