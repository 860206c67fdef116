<!-- Only to fetch the client. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>holdfast</groupId>
  <artifactId>clients</artifactId>
  <version>0</version>
  <properties>
    <client.version>2.11.0</client.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>${client.version}</version>
    </dependency>
  </dependencies>
</project>
