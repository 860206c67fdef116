module program

go 1.25

require gocloud.dev v0.49.0
