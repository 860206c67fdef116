module program

go 1.21

require github.com/aliyun/aliyun-mns-go-sdk v1.0.11
