package grpc

import (
	"bytes"
	"errors"
	"io"
	"net"
	"path"
	"sync"
	"sync/atomic"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
)

// relay passes gRPC calls on to the real proxy. It counts the deliveries, and can terminate TLS and reject
// acknowledgements.
type relay struct {
	*testserver.Proxy // in front of the relay, for faults of the network

	server     *grpc.Server
	upstream   *grpc.ClientConn
	deliveries atomic.Int64 // how many messages the proxy has delivered
	renewals   atomic.Int64 // how often consumers have asked to change an invisible time

	holdMessages sync.RWMutex // while a test has locked it, messages wait in the relay
	holdAcksToB  sync.RWMutex // likewise for the acknowledgements to broker-b

	dropSuspend atomic.Bool // makes the broker count every delivery, as RocketMQ 5.3 does

	rejectAcks atomic.Int64 // how many acknowledgements the relay has yet to reject
	acks       atomic.Int64 // how many it has passed on
}

// useRelay has the consumers that start from now on go through a new relay.
func (d *driver) useRelay(options ...grpc.ServerOption) *relay {
	upstream, err := grpc.NewClient("passthrough:///"+d.server.Endpoint,
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	d.Must(err)
	d.Cleanup(func() { d.Must(upstream.Close()) })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	d.Must(err)
	r := &relay{Proxy: testserver.NewProxy(d.T, l.Addr().String()), upstream: upstream}
	r.server = grpc.NewServer(append(options, grpc.UnknownServiceHandler(r.forward))...)
	go func() { _ = r.server.Serve(l) }() // It ends with Stop.
	d.Cleanup(r.server.Stop)
	d.server.Endpoint = r.Addr()
	return r
}

// forward passes one call on. An empty message keeps all fields of any other as unknown ones.
func (r *relay) forward(_ any, client grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(client)
	if path.Base(method) == "AckMessage" {
		if r.rejectAcks.Add(-1) >= 0 { // This is the proxy's response while a broker restarts.
			rejection := &pb.Status{Code: pb.Code_INVALID_RECEIPT_HANDLE, Message: "cannot find broker"}
			return client.SendMsg(&pb.AckMessageResponse{Status: rejection})
		}
		r.acks.Add(1)
	}
	if path.Base(method) == "ChangeInvisibleDuration" {
		r.renewals.Add(1)
	}
	headers, _ := metadata.FromIncomingContext(client.Context())
	ctx := metadata.NewOutgoingContext(client.Context(), headers)
	proxy, err := r.upstream.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go func() {
		for request := new(emptypb.Empty); client.RecvMsg(request) == nil; request = new(emptypb.Empty) {
			_ = proxy.SendMsg(r.intercept(method, request)) // RecvMsg below returns the reason of a failure.
		}
		_ = proxy.CloseSend() // It always returns nil.
	}()
	for err == nil {
		err = r.forwardResponse(method, proxy, client)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// intercept returns the request that the proxy gets in place of the client's. It may wait first.
func (r *relay) intercept(method string, request *emptypb.Empty) proto.Message {
	fields := request.ProtoReflect().GetUnknown()
	switch {
	case path.Base(method) == "AckMessage" && bytes.Contains(fields, []byte("broker-b")): // It is in the receipt handle.
		r.holdAcksToB.RLock()
		defer r.holdAcksToB.RUnlock()
	case path.Base(method) == "ChangeInvisibleDuration" && r.dropSuspend.Load():
		known := new(pb.ChangeInvisibleDurationRequest)
		_ = proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(fields, known) // The proxy rejects a damaged request.
		return known
	}
	return request
}

func (r *relay) forwardResponse(method string, proxy grpc.ClientStream, client grpc.ServerStream) error {
	received := new(pb.ReceiveMessageResponse)
	var response any = new(emptypb.Empty)
	if path.Base(method) == "ReceiveMessage" {
		response = received
	}
	if err := proxy.RecvMsg(response); err != nil {
		return err
	}
	if received.GetMessage() != nil {
		r.deliveries.Add(1)
		r.holdMessages.RLock()
		defer r.holdMessages.RUnlock()
	}
	return client.SendMsg(response)
}
