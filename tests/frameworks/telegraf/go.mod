module program

go 1.27

require github.com/influxdata/telegraf v1.41.0
