<?xml version="1.0" encoding="UTF-8"?>
<!-- HiveMQ Community Edition, the second broker of the suite mqtt/long. tools/test/install copies its jars into the cache folder. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dtt.tools</groupId>
  <artifactId>test-broker</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

  <dependencies>
    <dependency>
      <groupId>com.hivemq</groupId>
      <artifactId>hivemq-community-edition-embedded</artifactId>
      <version>2026.5</version>
    </dependency>
  </dependencies>
</project>
