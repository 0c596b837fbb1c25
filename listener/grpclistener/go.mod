module github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener

go 1.27.0

require (
	github.com/apache/rocketmq-clients/golang/v5 v5.1.3
	github.com/rocketmq-dedup/rocketmq-dedup-go v0.1.0
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/tidwall/gjson v1.22.4 // indirect
	github.com/tidwall/match v1.2.3 // indirect
	github.com/tidwall/pretty v1.4.0 // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260921155816-b14227669459 // indirect
)
