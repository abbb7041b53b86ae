<?xml version="1.0" encoding="UTF-8"?>
<!-- The versions of the linters that tools/test/lint-new takes from Maven Central. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dtt.tools</groupId>
  <artifactId>linters</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

  <profiles>
    <profile>
      <id>checkstyle</id>
      <dependencies>
        <dependency>
          <groupId>com.puppycrawl.tools</groupId>
          <artifactId>checkstyle</artifactId>
          <version>14.6.0</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>ktlint</id>
      <dependencies>
        <!-- This jar contains its dependencies. -->
        <dependency>
          <groupId>com.pinterest.ktlint</groupId>
          <artifactId>ktlint-cli</artifactId>
          <version>1.8.0</version>
          <classifier>all</classifier>
          <exclusions>
            <exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion>
          </exclusions>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
