module holdfast.example/holdfast/examples

go 1.21

require (
	github.com/mattn/go-sqlite3 v1.14.32
	holdfast.example/holdfast v0.0.0
)

require github.com/coder/websocket v1.8.13 // indirect

replace holdfast.example/holdfast => ..
