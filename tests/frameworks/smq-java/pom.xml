<!-- Maven only fetches these libraries. ../install compiles the program. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>holdfast</groupId>
  <artifactId>smq-java</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>com.aliyun.mns</groupId>
      <artifactId>aliyun-sdk-mns</artifactId>
      <version>2.0.0</version>
    </dependency>
  </dependencies>
</project>
