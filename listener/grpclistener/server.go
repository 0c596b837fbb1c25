package grpclistener

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
)

const (
	// callTimeout limits each request to a proxy, apart from the time for which a request for messages may wait.
	callTimeout = 10 * time.Second

	// maxResponse is the size in bytes of the largest request that a proxy accepts by default, and so of any message.
	maxResponse = 130 << 20

	// sdkVersion is the version of the SDK whose protocol package the listener uses.
	sdkVersion = "5.1.3"
)

var (
	hostName  = regexp.MustCompile(`^[\w.-]+$`)
	accessKey = regexp.MustCompile(`^[!-+\-.0-~]*$`) // printable ASCII without the separators of the header
)

// Server describes how to connect to RocketMQ.
type Server struct {
	// Endpoint is the gRPC address of a proxy, such as "mq.example.com:8081". Separate multiple addresses with ";".
	Endpoint string

	// AccessKey and SecretKey are the account's credentials. Leave both empty if the proxy has no access control.
	AccessKey, SecretKey string

	// TLS is the TLS configuration. If nil, the proxy's certificate must be signed by a CA that the system trusts.
	TLS *tls.Config

	// NoTLS turns encryption off, so anyone on the network can read messages and act as your account. It is required
	// only if the proxy has TLS turned off. A proxy without a configured certificate generates its own; to keep the
	// encryption with such a proxy, set InsecureSkipVerify in TLS instead.
	NoTLS bool
}

// validate reports all invalid fields together, and returns the addresses in Endpoint.
func (s Server) validate() (*pb.Endpoints, error) {
	endpoints, err := parseEndpoints(s.Endpoint)
	errs := []error{err}
	if (s.AccessKey == "") != (s.SecretKey == "") {
		errs = append(errs, errors.New("only one of Server.AccessKey and Server.SecretKey is set: set both or neither"))
	}
	if !accessKey.MatchString(s.AccessKey) {
		errs = append(errs, errors.New("Server.AccessKey must not contain spaces, line breaks, commas, slashes or "+
			"non-ASCII characters"))
	}
	if s.NoTLS && s.TLS != nil {
		errs = append(errs, errors.New("both Server.TLS and Server.NoTLS are set: remove one"))
	}
	return endpoints, errors.Join(errs...)
}

// parseEndpoints parses Server.Endpoint. Its error does not quote the text, which may be a URL with a password.
func parseEndpoints(text string) (*pb.Endpoints, error) {
	endpoints := &pb.Endpoints{Scheme: pb.AddressScheme_DOMAIN_NAME}
	for address := range strings.SplitSeq(text, ";") {
		host, portText, errSplit := net.SplitHostPort(strings.TrimSpace(address))
		port, errPort := strconv.ParseUint(portText, 10, 16)
		ip, errIP := netip.ParseAddr(host)
		validHost := errIP == nil || hostName.MatchString(host)
		if errSplit != nil || errPort != nil || !validHost {
			return nil, errors.New(`Server.Endpoint must be a host and port, such as "mq.example.com:8081"`)
		}
		switch {
		case ip.Is4():
			endpoints.Scheme = pb.AddressScheme_IPv4
		case ip.Is6():
			endpoints.Scheme = pb.AddressScheme_IPv6
		}
		endpoints.Addresses = append(endpoints.Addresses, &pb.Address{Host: host, Port: int32(port)})
	}
	return endpoints, nil
}

// addressesOf returns the addresses as host:port.
func addressesOf(endpoints *pb.Endpoints) (addresses []string) {
	for _, a := range endpoints.GetAddresses() {
		addresses = append(addresses, net.JoinHostPort(a.GetHost(), strconv.Itoa(int(a.GetPort()))))
	}
	return addresses
}

// lookUp returns the IP addresses of all hosts. If gRPC got a host name, it would only ever try the first IP address
// that accepts connections, even if that one is silent.
func lookUp(ctx context.Context, addresses []string) (state resolver.State) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2)
	defer cancel()
	for _, address := range addresses {
		host, port, _ := net.SplitHostPort(address) // It comes from addressesOf.
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			found = []string{host} // The attempt to connect looks it up again, and reports the error.
		}
		for _, ip := range found {
			state.Addresses = append(state.Addresses, resolver.Address{Addr: net.JoinHostPort(ip, port), ServerName: address})
		}
	}
	return state
}

// dial returns a connection to the first of the resolver's addresses that responds. It connects on first use, and
// reconnects whenever the connection breaks.
func (s Server) dial(addresses resolver.Builder, headers signer) (*grpc.ClientConn, error) {
	transport := credentials.NewTLS(s.TLS)
	if s.NoTLS {
		transport = insecure.NewCredentials()
	}
	reconnect := backoff.DefaultConfig
	reconnect.MaxDelay = 3 * time.Second // With the default, it could take two minutes to notice a restarted proxy.
	return grpc.NewClient(addresses.Scheme()+":///proxy",
		grpc.WithResolvers(addresses),
		grpc.WithNoProxy(), // HTTPS_PROXY is meant for the web, and would apply to the made-up name above.
		grpc.WithTransportCredentials(transport),
		grpc.WithPerRPCCredentials(headers),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: callTimeout / 2}),
		// A proxy rejects frequent pings, so they are sent only if even the heartbeats get no response.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: heartbeatInterval + time.Second, Timeout: callTimeout / 2}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
	)
}

// signer builds the headers for each request.
type signer struct {
	server    Server
	clientID  string
	namespace string
}

// GetRequestMetadata returns the headers. The protocol signs only the time, with HMAC-SHA1.
func (s signer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	now := time.Now().UTC().Format("20060102T150405Z")
	headers := map[string]string{
		"x-mq-language": "GO", "x-mq-protocol": "v2", "x-mq-client-version": sdkVersion, "x-mq-client-id": s.clientID,
		"x-mq-namespace": s.namespace, "x-mq-request-id": rand.Text(), "x-mq-date-time": now,
	}
	if s.server.AccessKey != "" {
		signature := hmac.New(sha1.New, []byte(s.server.SecretKey))
		_, _ = signature.Write([]byte(now)) // It never fails.
		headers["authorization"] = fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s//Rocketmq, SignedHeaders=x-mq-date-time, "+
			"Signature=%X", s.server.AccessKey, signature.Sum(nil))
	}
	return headers, nil
}

// RequireTransportSecurity returns false, so that Server.NoTLS works.
func (signer) RequireTransportSecurity() bool { return false }
