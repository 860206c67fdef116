module clients

go 1.19

require github.com/Azure/go-amqp v1.5.1
