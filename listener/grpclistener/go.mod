module github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener

go 1.24.0

require (
	github.com/apache/rocketmq-clients/golang/v5 v5.1.3
	github.com/rocketmq-dedup/rocketmq-dedup-go v0.1.0
	google.golang.org/grpc v1.72.0
	google.golang.org/protobuf v1.36.6
)

require (
	github.com/tidwall/gjson v1.18.0 // indirect
	github.com/tidwall/match v1.1.1 // indirect
	github.com/tidwall/pretty v1.2.0 // indirect
	golang.org/x/net v0.39.0 // indirect
	golang.org/x/sys v0.41.0 // indirect
	golang.org/x/text v0.34.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20250422160041-2d3770c4ea7f // indirect
)
