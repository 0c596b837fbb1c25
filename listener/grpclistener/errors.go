package grpclistener

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
)

// missingGroup matches the texts of the proxy and of the broker, which report a missing group as an internal error.
var missingGroup = regexp.MustCompile(`group not found|subscription group.* not exist`)

// callError is the failure of a request to a proxy.
type callError struct {
	code pb.Code // unspecified if the proxy did not respond
	text string  // safe to log
}

func (e *callError) Error() string { return e.text + ": " + e.remedy() }

func (e *callError) remedy() string {
	switch {
	case e.code == pb.Code_TOPIC_NOT_FOUND:
		return "create the topic if it does not exist, or correct its name or Options.Namespace"
	case e.code == pb.Code_CONSUMER_GROUP_NOT_FOUND, missingGroup.MatchString(e.text):
		return "create the consumer group, or correct its name"
	case e.code == pb.Code_UNAUTHORIZED, e.code == pb.Code_FORBIDDEN:
		return "check Server.AccessKey and Server.SecretKey, and allow the account to consume the topic as this group"
	case strings.Contains(e.text, "subscription group no permission"):
		return "set consumeEnable to true on the consumer group"
	case e.code == pb.Code_ILLEGAL_FILTER_EXPRESSION, strings.Contains(e.text, "parse the consumer's subscription"):
		return "correct the subscription's filter"
	case e.code != pb.Code_CODE_UNSPECIFIED:
		return "check the proxy and broker logs"
	case strings.Contains(e.text, "certificate"):
		return "add the proxy's CA certificate to Server.TLS, and check that the proxy's certificate is for this host " +
			"and has not expired; see docs/grpc.md#tls-and-access-keys"
	}
	return "check that the proxy is running, that Server.Endpoint is its gRPC port (8081 by default), " +
		"and that the TLS settings match"
}

// check returns the error of a request, or nil. The proxy reports most errors in the status of a response.
func (s Server) check(result *pb.Status, err error) *callError {
	if err == nil && result.GetCode() == pb.Code_OK {
		return nil
	}
	if err == nil {
		return &callError{code: result.GetCode(), text: s.redact(result.GetCode().String() + ": " + result.GetMessage())}
	}
	failure := status.Convert(err)
	e := &callError{text: s.redact(failure.Message())}
	switch failure.Code() {
	case codes.Unauthenticated:
		e.code = pb.Code_UNAUTHORIZED
	case codes.PermissionDenied:
		e.code = pb.Code_FORBIDDEN
	case codes.InvalidArgument:
		e.code = pb.Code_BAD_REQUEST
	}
	return e
}

// redact makes a text from the proxy safe to log. The proxy includes the account name in its errors.
func (s Server) redact(text string) string {
	if s.AccessKey != "" {
		text = strings.NewReplacer(s.AccessKey, "***", s.SecretKey, "***").Replace(text)
	}
	return printable.Line(fmt.Sprintf("%.500s", text))
}

// isRejection reports whether the proxy rejected a request because of the consumer's settings or permissions.
func isRejection(err error) bool {
	e, ok := errors.AsType[*callError](err)
	if !ok {
		return false
	}
	switch e.code {
	case pb.Code_REQUEST_TIMEOUT, pb.Code_TOO_MANY_REQUESTS, pb.Code_UNRECOGNIZED_CLIENT_TYPE:
		return false
	}
	return e.code >= pb.Code_BAD_REQUEST && e.code < pb.Code_INTERNAL_ERROR
}
