package config

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"regexp"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
)

// TLS configures an encrypted connection.
type TLS struct {
	Enabled    bool   `yaml:"enabled"`
	Insecure   bool   `yaml:"insecure"`    // encrypt, but do not verify the server
	CAFile     string `yaml:"ca_file"`     // PEM; empty: the system's
	CertFile   string `yaml:"cert_file"`   // PEM; the client's certificate, with KeyFile
	KeyFile    string `yaml:"key_file"`    // PEM
	ServerName string `yaml:"server_name"` // empty: the host of the address
}

func (t TLS) check(path string, r *report) {
	for key, value := range map[string]string{
		"ca_file": t.CAFile, "cert_file": t.CertFile, "key_file": t.KeyFile, "server_name": t.ServerName,
	} {
		if value != "" && !t.Enabled {
			r.wrong(path+"."+key, shown(value), "requires %s.enabled: true", path)
		}
	}
	switch {
	case t.Insecure && !t.Enabled:
		r.wrong(path+".insecure", "true", "requires %s.enabled: true", path)
	case t.Insecure && (t.CAFile != "" || t.ServerName != ""):
		r.wrong(path+".insecure", "true", "the server is not verified, so ca_file and server_name have no effect: remove "+
			"either those settings or insecure")
	case t.Insecure:
		r.warn(path+".insecure", "the server is not verified, so an attacker on the network can read everything, including "+
			"the password; set ca_file to the server's CA certificate instead")
	}
	_, err := t.Config()
	if p, ok := errors.AsType[Problem](err); ok {
		r.wrong(join(path, p.Field), p.Value, "%s", p.Text)
	}
}

// Config reads the PEM files and returns the TLS settings, or nil if TLS is not enabled. Any error is a [Problem].
// Each handshake reads the client's certificate again, and uses the previous one if that fails.
func (t TLS) Config() (*tls.Config, error) {
	if !t.Enabled {
		return nil, nil
	}
	c := &tls.Config{ServerName: t.ServerName, InsecureSkipVerify: t.Insecure, MinVersion: tls.VersionTLS12}
	if t.CAFile != "" {
		pem, err := configfile.Read(t.CAFile, maxFile)
		c.RootCAs = x509.NewCertPool()
		if err == nil && !c.RootCAs.AppendCertsFromPEM(pem) {
			err = errors.New("the file contains no certificate")
		}
		if err != nil {
			return nil, fileProblem("ca_file", t.CAFile, err)
		}
	}
	if t.CertFile == "" && t.KeyFile == "" {
		return c, nil
	}
	pair, err := t.readPair()
	if err != nil {
		return nil, err
	}
	c.Certificates = []tls.Certificate{*pair}
	c.GetClientCertificate = (&clientCertificate{files: t, pair: pair}).get
	return c, nil
}

var certificateStart = regexp.MustCompile(`(?m)^-----BEGIN CERTIFICATE-`)

func (t TLS) readPair() (*tls.Certificate, error) {
	var pems [2][]byte
	for i, part := range []struct{ key, file string }{{"cert_file", t.CertFile}, {"key_file", t.KeyFile}} {
		if part.file == "" {
			return nil, Problem{Field: part.key, Text: "required; set both cert_file and key_file, or neither"}
		}
		pem, err := configfile.Read(part.file, maxFile)
		if err != nil {
			return nil, fileProblem(part.key, part.file, err)
		}
		pems[i] = pem
	}
	pair, err := tls.X509KeyPair(pems[0], pems[1])
	if err == nil && len(pair.Certificate) < len(certificateStart.FindAllIndex(pems[0], -1)) {
		err = errors.New("a certificate of the chain is incomplete")
	}
	if err != nil {
		return nil, fileProblem("cert_file", t.CertFile, err)
	}
	return &pair, nil
}

// clientCertificate follows a certificate that is renewed in its files.
type clientCertificate struct {
	files TLS

	mu      sync.Mutex // guards the fields below, and is held while reading, so that an older read cannot win
	pair    *tls.Certificate
	failing bool // the latest read has failed, and that was logged
}

func (c *clientCertificate) get(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pair, err := c.files.readPair()
	if err == nil {
		c.pair = pair
	} else if !c.failing {
		slog.Warn("dedup: new connections still use the previous client certificate", "error", err)
	}
	c.failing = err != nil
	if request.SupportsCertificate(c.pair) != nil { // As crypto/tls does, let the server decide whether it needs one.
		return new(tls.Certificate), nil
	}
	return c.pair, nil
}

func fileProblem(key, file string, err error) Problem {
	return Problem{Field: key, Value: shown(file), Text: err.Error()}
}
