module program

go 1.27

require holdfast.example/holdfast v0.0.0

replace holdfast.example/holdfast => ../../../src/client/go
