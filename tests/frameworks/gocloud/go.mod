module program

go 1.27

require gocloud.dev v0.51.0
