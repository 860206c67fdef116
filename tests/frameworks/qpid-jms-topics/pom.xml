<!-- Maven only fetches these libraries. ../install compiles the program. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>holdfast</groupId>
    <artifactId>frameworks</artifactId>
    <version>0</version>
  </parent>
  <artifactId>qpid-jms-topics</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.qpid</groupId>
      <artifactId>qpid-jms-client</artifactId>
      <version>2.11.0</version>
    </dependency>
  </dependencies>
</project>
