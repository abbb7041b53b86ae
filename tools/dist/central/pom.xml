<!-- Lets Maven Central's plugin upload the files that tools/dist/upload has signed. The plugin empties its staging folder in a build's
     first project, and uploads that folder in the last one. So there are two projects, which copy the files and publish nothing else. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dtt.upload</groupId>
  <artifactId>first</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <modules><module>last</module></modules>
  <properties><project.build.sourceEncoding>UTF-8</project.build.sourceEncoding></properties>

  <build>
    <outputDirectory>${dtt.work}/staging</outputDirectory>
    <resources>
      <resource>
        <directory>${dtt.work}/signed</directory>
        <excludes><exclude>**/maven-metadata*</exclude></excludes>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.5.0</version>
      </plugin>
      <plugin>
        <groupId>org.sonatype.central</groupId>
        <artifactId>central-publishing-maven-plugin</artifactId>
        <version>0.12.0</version>
        <configuration>
          <publishingServerId>central-portal</publishingServerId>
          <forcedStagingDirectory>${dtt.work}/staging</forcedStagingDirectory>
          <excludeArtifacts><artifact>first</artifact><artifact>last</artifact></excludeArtifacts>
          <autoPublish>true</autoPublish>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
