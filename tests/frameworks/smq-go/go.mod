module program

go 1.27

require github.com/aliyun/aliyun-mns-go-sdk v1.0.11
