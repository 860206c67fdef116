module holdfast.example/holdfast/otelholdfast

go 1.21

require (
	go.opentelemetry.io/otel v1.29.0
	go.opentelemetry.io/otel/sdk v1.29.0
	go.opentelemetry.io/otel/trace v1.29.0
	holdfast.example/holdfast v0.1.0 // the client library
)

require (
	github.com/coder/websocket v1.8.13 // indirect
	github.com/go-logr/logr v1.4.2 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/google/uuid v1.6.0 // indirect
	go.opentelemetry.io/otel/metric v1.29.0 // indirect
	golang.org/x/sys v0.24.0 // indirect
)

replace holdfast.example/holdfast => ..
