<?xml version="1.0" encoding="UTF-8"?>
<!-- The schema registry of the tests, Apicurio's, which also speaks the protocol of Confluent's; test/setup/install
     unpacks it to build/registry (146 MB). formats/lost_schemas.pl needs version 2, which gives a deleted schema a new
     id when it is registered again. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>transactional_kafka</groupId>
  <artifactId>test-registry</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>io.apicurio</groupId>
      <artifactId>apicurio-registry-app</artifactId>
      <version>2.6.13.Final</version>
      <type>tar.gz</type>
      <classifier>all</classifier>
      <exclusions>
        <exclusion>
          <groupId>*</groupId>
          <artifactId>*</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
