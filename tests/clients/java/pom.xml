<?xml version="1.0" encoding="UTF-8"?>
<!-- Maven only fetches the libraries. `.ci/clients` compiles the program with javac. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>etch</groupId>
  <artifactId>clients</artifactId>
  <version>0.1.0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.7</version>
    </dependency>
  </dependencies>
</project>
