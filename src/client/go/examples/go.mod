module holdfast.example/holdfast/examples

go 1.27

require (
	github.com/mattn/go-sqlite3 v1.14.58
	holdfast.example/holdfast v0.0.0
)

require github.com/coder/websocket v1.8.17 // indirect

replace holdfast.example/holdfast => ..
