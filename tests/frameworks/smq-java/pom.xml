<!-- Maven only fetches these libraries. ../install compiles the program. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>holdfast</groupId>
    <artifactId>frameworks</artifactId>
    <version>0</version>
  </parent>
  <artifactId>smq-java</artifactId>
  <dependencies>
    <dependency>
      <groupId>com.aliyun.mns</groupId>
      <artifactId>aliyun-sdk-mns</artifactId>
      <version>2.0.0</version>
    </dependency>
  </dependencies>
</project>
