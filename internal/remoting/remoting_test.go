package remoting_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

func TestWriteReadRoundTrip(t *testing.T) {
	t.Parallel()
	var wire bytes.Buffer
	first := &remoting.Command{Code: 105, Language: "GO", Version: 317, Opaque: 9}
	first.ExtFields = map[string]string{"topic": "订单"}
	second := &remoting.Command{Code: 17, Flag: 1, Remark: "no", Body: []byte("{}")}
	for _, c := range []*remoting.Command{first, second} {
		if err := remoting.Write(&wire, c); err != nil {
			t.Fatal(err)
		}
	}
	first.Body = []byte{}
	for _, want := range []*remoting.Command{first, second} {
		got, err := remoting.Read(&wire)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
	if _, err := remoting.Read(&wire); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want EOF at the end", err)
	}
}

// binaryStart is the start of a binary header: the code 17, Java, the version 513, the request ID 1 and the flag 1.
const binaryStart = "\x00\x11\x00\x02\x01\x00\x00\x00\x01\x00\x00\x00\x01"

// sized puts the length of text before it, in four bytes.
func sized(text string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))) + text
}

func binaryFrame(header, body string) string { return sized("\x01" + sized(header)[1:] + body) }

// binaryFields returns a frame whose binary header has no remark and these encoded fields.
func binaryFields(fields string) string { return binaryFrame(binaryStart+sized("")+sized(fields), "") }

func TestReadDecodesBinaryHeaders(t *testing.T) {
	t.Parallel()
	longName := strings.Repeat("n", 1<<15)
	for name, c := range map[string]struct {
		frame        string
		code         int
		remark, body string
		fields       map[string]string
	}{
		"an offset from RocketMQ 5.5.0": {
			frame: "\x00\x00\x00&\x01\x00\x00\"\x00\x00\x00\x02\x01\x00\x00\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00" +
				"\x00\x00\x00\r\x00\x06offset\x00\x00\x00\x010",
			fields: map[string]string{"offset": "0"},
		},
		"a remark and a body": {
			frame: binaryFrame(binaryStart+sized("没有 Topic")+sized(""), "{}"), code: 17, remark: "没有 Topic", body: "{}",
		},
		"a negative code": {frame: binaryFrame("\xfc\x12"+binaryStart[2:]+sized("")+sized(""), ""), code: -1006},
		"an empty value and a long name": {
			frame: binaryFields("\x00\x01a" + sized("") + "\x80\x00" + longName + sized("订单")),
			code:  17, fields: map[string]string{"a": "", longName: "订单"},
		},
	} {
		got, err := remoting.Read(strings.NewReader(c.frame))
		if err != nil || got.Code != c.code || got.Version != 513 || got.Opaque != 1 || got.Flag != remoting.IsResponse ||
			got.Remark != c.remark || string(got.Body) != c.body || !maps.Equal(got.ExtFields, c.fields) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestABinaryHeaderHasALimitedNumberOfFields(t *testing.T) {
	t.Parallel()
	var fields strings.Builder
	for i := range 1025 {
		fmt.Fprintf(&fields, "\x00\x04%04d%s", i, sized(""))
	}
	_, err := remoting.Read(strings.NewReader(binaryFields(fields.String())))
	if err == nil || !strings.Contains(err.Error(), "more than 1024 fields") {
		t.Errorf("got %v, want an error about the number of fields", err)
	}
}

func TestBadFramesAreRejected(t *testing.T) {
	t.Parallel()
	for frame, want := range map[string]string{
		"\x00\x00\x00\x03abc":                          "invalid frame size 3:",
		"\xff\xff\xff\xff":                             "invalid frame size 4294967295:",
		"\x01\x00\x00\x01":                             "invalid frame size 16777217:",
		"\x00\x00\x00\x06\x00\x00\x00\x02{":            "truncated frame",
		"\x00\x00\x00\x06\x02\x00\x00\x02{}":           "unsupported encoding 2",
		"\x00\x00\x00\x06\x00\x00\x00\x03{}":           "header size 3",
		"\x00\x00\x00\x06\x00\x00\x00\x01{}":           "header: unexpected end",
		"\x00\x00\x00\x0e\x00\x00\x00\x0a{\"code\":x}": "header: invalid character",

		binaryFrame(binaryStart[:12], ""):                          "header is truncated",
		binaryFrame(binaryStart+sized(""), ""):                     "header is truncated",
		binaryFrame(binaryStart+"\xff\xff\xff\xff", ""):            "header is truncated",
		binaryFrame(binaryStart+"\x00\x00\x00\x01", "a"+sized("")): "header is truncated", // The body is not part of it.
		binaryFields("\x00"):                                       "header is truncated",
		binaryFields("\x00\x02a"):                                  "header is truncated",
		binaryFields("\x00\x01a\x7f\xff\xff\xff"):                  "header is truncated",
	} {
		if _, err := remoting.Read(strings.NewReader(frame)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", frame, err, want)
		}
	}
	long := &remoting.Command{Body: make([]byte, remoting.MaxFrame)}
	if err := remoting.Write(io.Discard, long); err == nil {
		t.Error("wrote a frame that Read would reject")
	}
}

func FuzzRead(f *testing.F) {
	var wire bytes.Buffer
	if err := remoting.Write(&wire, &remoting.Command{Code: 1, Body: []byte("x")}); err != nil {
		f.Fatal(err)
	}
	f.Add(wire.Bytes())
	f.Add([]byte("\x00\x00\x00\x06\x00\x00\x00\x02{}"))
	f.Add([]byte(binaryFrame(binaryStart+sized("remark")+sized("\x00\x01a"+sized("b")), "body")))
	f.Fuzz(func(t *testing.T, frame []byte) {
		r := bytes.NewReader(frame)
		c, err := remoting.Read(r)
		if err != nil {
			return
		}
		if !utf8.ValidString(fmt.Sprintln(c.Remark, c.ExtFields)) {
			return // JSON cannot hold every text of a binary header.
		}
		var again bytes.Buffer
		if err := remoting.Write(&again, c); err != nil {
			t.Skip("escaping made the header too long")
		}
		if len(c.ExtFields) == 0 {
			c.ExtFields = nil // {} is not written
		}
		if d, err := remoting.Read(&again); err != nil || !reflect.DeepEqual(c, d) {
			t.Fatalf("got %+v, %v, want %+v", d, err, c)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"brokerDatas":[{"brokerAddrs":{0:"127.0.0.1:10911"},"brokerName":"b"}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		_, routeErr := remoting.ParseRoute(body)
		_, clusterErr := remoting.ParseCluster(body)
		if len(body) == 0 && (routeErr == nil || clusterErr == nil) {
			t.Fatal("accepted an empty body")
		}
	})
}

func TestParseRouteReadsBareAndQuotedNumbers(t *testing.T) {
	t.Parallel()
	const rest = `,"brokerName":"a","cluster":"c"}],` +
		`"queueDatas":[{"brokerName":"a","perm":6,"readQueueNums":1,"writeQueueNums":2}]}`
	for _, addresses := range []string{
		`{0:"10.0.0.1:10911",1:"10.0.0.2:10911"}`, `{"0":"10.0.0.1:10911","1":"10.0.0.2:10911"}`,
	} {
		r, err := remoting.ParseRoute([]byte(`{"brokerDatas":[{"brokerAddrs":` + addresses + rest))
		if err != nil {
			t.Fatal(err)
		}
		want := remoting.Queues{Broker: "a", Read: 1, Write: 2, Perm: 6}
		if len(r.Brokers) != 1 || r.Brokers[0].Master() != "10.0.0.1:10911" || r.Queues[0] != want {
			t.Errorf("got %+v", r)
		}
	}
}

// serve sends responses on one connection. It returns its address, and a channel that receives the request.
func serve(t *testing.T, responses ...*remoting.Command) (string, <-chan *remoting.Command) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	requests := make(chan *remoting.Command, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		if c, err := remoting.Read(conn); err == nil {
			requests <- c
		}
		for _, a := range responses {
			_ = remoting.Write(conn, a) // the caller may have left
		}
		_, _ = io.Copy(io.Discard, conn) // until the caller closes
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().String(), requests
}

func TestCallReturnsTheBodyOfItsOwnResponse(t *testing.T) {
	t.Parallel()
	addr, requests := serve(t,
		&remoting.Command{Code: 40, Opaque: 1},                              // a request of the server's
		&remoting.Command{Code: 0, Opaque: 2, Flag: 1, Body: []byte("not")}, // a response to another request
		&remoting.Command{Code: 0, Opaque: 1, Flag: 1, Body: []byte("mine")},
	)
	body, err := remoting.Caller{Timeout: wait.Limit}.Call(t.Context(), addr, 105, map[string]string{"topic": "t"})
	if err != nil || string(body) != "mine" {
		t.Errorf("got %q, %v, want mine", body, err)
	}
	if c := <-requests; c.Code != 105 || !reflect.DeepEqual(c.ExtFields, map[string]string{"topic": "t"}) {
		t.Errorf("got request %+v, want an unsigned one", c)
	}
}

func TestCallReportsTheCodeOfTheResponse(t *testing.T) {
	t.Parallel()
	addr, _ := serve(t, &remoting.Command{Code: 16, Opaque: 1, Flag: 1, Remark: "no permission\n\tat Broker.java"})
	_, err := remoting.Caller{Timeout: wait.Limit}.Call(t.Context(), addr, 17, nil)
	var code *remoting.CodeError
	if !errors.As(err, &code) || code.Code != 16 || code.Remark != "no permission" {
		t.Errorf("got %v, want code 16 with the first line", err)
	}
}

func TestCallSignsWithCredentials(t *testing.T) {
	t.Parallel()
	addr, requests := serve(t, &remoting.Command{Opaque: 1, Flag: 1})
	caller := remoting.Caller{Credentials: primitive.Credentials{AccessKey: "ak", SecretKey: "sk", SecurityToken: "st"}}
	caller.Timeout = wait.Limit
	fields := map[string]string{"topic": "t", "Zone": "z"}
	if _, err := caller.Call(t.Context(), addr, 17, fields); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{ // HMAC-SHA1 of "akstzt" by openssl
		"topic": "t", "Zone": "z", "AccessKey": "ak", "SecurityToken": "st", "Signature": "ofM15igYfy71QOsePO2Ordp0Yys=",
	}
	if c := <-requests; !reflect.DeepEqual(c.ExtFields, want) {
		t.Errorf("got %v, want %v", c.ExtFields, want)
	}
	if len(fields) != 2 {
		t.Errorf("changed the caller's fields: %v", fields)
	}
}

func TestAPoolReusesItsConnectionAndReplacesABrokenOne(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() { // responds to two requests on each connection with the connection's number
		for n := byte('1'); ; n++ {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			for range 2 {
				if _, err := remoting.Read(conn); err == nil {
					_ = remoting.Write(conn, &remoting.Command{Opaque: 1, Flag: 1, Body: []byte{n}}) // the caller checks it
				}
			}
			conn.Close()
		}
	}()
	caller := remoting.Caller{Pool: new(remoting.Pool), Timeout: wait.Limit}
	got := ""
	defer caller.Pool.Close()
	for range 3 {
		body, err := caller.Call(t.Context(), l.Addr().String(), 105, nil)
		if err != nil {
			t.Fatal(err)
		}
		got += string(body)
	}
	if got != "112" {
		t.Errorf("got the connections %s, want 112", got)
	}
}

func TestCallEndsWithItsContext(t *testing.T) {
	t.Parallel()
	addr, requests := serve(t)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-requests; cancel() }()
	start := time.Now()
	_, err := remoting.Caller{Timeout: wait.Limit}.Call(ctx, addr, 105, nil)
	if !errors.Is(err, context.Canceled) || time.Since(start) >= wait.Limit {
		t.Errorf("got %v after %v, want canceled before the timeout", err, time.Since(start))
	}
}

func TestCallReportsUnreachableServer(t *testing.T) {
	t.Parallel()
	const addr = "127.0.0.1:1" // no port of an outgoing connection, which could be to itself
	_, err := remoting.Caller{Timeout: wait.Limit}.Call(t.Context(), addr, 105, nil)
	if err == nil || !strings.Contains(err.Error(), addr) {
		t.Errorf("got %v, want an error naming %s", err, addr)
	}
}
