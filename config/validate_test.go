package config_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"math/big"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

// with returns minimal with line added. The line replaces the section of the same name, if there is one.
func with(line string) string {
	section, _, _ := strings.Cut(line, ":")
	var text strings.Builder
	for old := range strings.Lines(minimal) {
		if !strings.HasPrefix(old, section+":") && (section != "topics" || !strings.HasPrefix(old, "  - ")) {
			text.WriteString(old)
		}
	}
	return text.String() + line + "\n"
}

// judge checks the output for each line of settings in a golden file against the tab-indented lines that follow it.
// With -update, it rewrites those lines.
func judge(t *testing.T, file string, say func(yaml string) string) {
	t.Helper()
	golden, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var now strings.Builder
	for line := range strings.Lines(string(golden)) {
		if strings.HasPrefix(line, "\t") {
			continue
		}
		now.WriteString(line)
		if line = strings.TrimSuffix(line, "\n"); line == "" || line[0] == '#' {
			continue
		}
		for said := range strings.Lines(say(with(line))) {
			now.WriteString("\t" + strings.TrimSuffix(said, "\n") + "\n")
			if strings.Contains(said, "hunter2") {
				t.Errorf("a secret is in %s", said)
			}
		}
	}
	wantGolden(t, file, now.String())
}

func TestSettingsThatCannotWork(t *testing.T) {
	judge(t, "testdata/problems.txt", func(text string) string {
		file := write(t, "c.yaml", text)
		_, err := config.Load(file)
		if err == nil {
			return "LOADED"
		}
		said := asOnUnix(err.Error(), file, "/nowhere", "/ca.pem", "/:memory:")
		return strings.ReplaceAll(said, file+": ", "")
	})
}

func TestSettingsThatCauseWarnings(t *testing.T) {
	judge(t, "testdata/warnings.txt", func(text string) string {
		file := write(t, "c.yaml", text)
		c, err := config.Load(file)
		if err != nil {
			return "REFUSED " + err.Error()
		}
		return strings.ReplaceAll(config.Problems(c.Warnings()).Error(), file+": ", "")
	})
}

func TestARemotePostgresWithoutSSLModeCausesAWarning(t *testing.T) {
	for _, c := range []struct {
		dsn, pgHost, pgSSLMode string
		want                   bool
	}{
		{dsn: "postgres://db/shop", want: true},
		{dsn: "host=localhost,10.0.0.1", want: true},
		{dsn: "dbname=shop", pgHost: "db", want: true},
		{dsn: "postgres://db/shop", pgSSLMode: "verify-full"},
		{dsn: "host=db sslmode=disable"},
		{dsn: "postgres://localhost,127.0.0.2,[::1]/shop", pgHost: "db"},
		{dsn: "host=/run/postgresql"},
		{dsn: "dbname=shop"},
	} {
		t.Setenv("DEDUP_STORE_POSTGRES_DSN", c.dsn)
		t.Setenv("PGHOST", c.pgHost)
		t.Setenv("PGSSLMODE", c.pgSSLMode)
		got := config.Problems(load(t, with("store: {type: postgres}")).Warnings()).Error()
		if strings.Contains(got, "clear text") != c.want {
			t.Errorf("%+v: got the warnings %q", c, got)
		}
	}
}

func TestADefaultOnConflictNeedsOnlyOneFingerprint(t *testing.T) {
	c := load(t, minimal+`
  - {name: a, key: keys, fingerprint: "json:amount"}
defaults: {on_conflict: skip}
`)
	if warnings := c.Warnings(); len(warnings) > 0 {
		t.Errorf("got %v, want no warning", warnings)
	}
}

// pair writes a self-signed certificate and its key.
func pair(t *testing.T) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	cert = write(t, "cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	return cert, write(t, "key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})))
}

func TestTLSFiles(t *testing.T) {
	cert, key := pair(t)
	_, otherKey := pair(t)
	store := func(files string) string {
		return with("store: {redis: {addrs: [a:1], tls: {enabled: true, server_name: r, " + files + "}}}")
	}
	wantProblem(t, store("ca_file: "+key), fmt.Sprintf("store.redis.tls.ca_file: %q: the file contains no certificate", key))
	wantProblem(t, store("cert_file: "+cert+", key_file: "+otherKey),
		fmt.Sprintf("store.redis.tls.cert_file: %q: tls: private key does not match public key", cert))
	whole, _ := os.ReadFile(cert) // After an error, the problem below differs.
	cut := write(t, "cut.pem", string(whole)+string(whole[:100]))
	wantProblem(t, store("cert_file: "+cut+", key_file: "+key),
		fmt.Sprintf("store.redis.tls.cert_file: %q: a certificate of the chain is incomplete", cut))
	c := load(t, store(fmt.Sprintf("ca_file: %s, cert_file: %s, key_file: %s", cert, cert, key)))
	tlsConfig, err := c.Store.Redis.TLS.Config()
	if err != nil || tlsConfig.ServerName != "r" || tlsConfig.RootCAs == nil || len(tlsConfig.Certificates) != 1 {
		t.Errorf("got %+v, %v", tlsConfig, err)
	}
	certText, errCert := os.ReadFile(cert)
	keyText, errKey := os.ReadFile(key)
	if errCert != nil || errKey != nil {
		t.Fatal(errCert, errKey)
	}
	for _, text := range fromWindows(string(certText) + string(keyText)) {
		both := write(t, "both.pem", text)
		if _, err := (config.TLS{Enabled: true, CAFile: both, CertFile: both, KeyFile: both}).Config(); err != nil {
			t.Errorf("a file that starts with %.4q: %v", text, err)
		}
	}
	if open, err := (config.TLS{Enabled: true, Insecure: true}).Config(); err != nil || !open.InsecureSkipVerify {
		t.Errorf("got %+v, %v, want no verification", open, err)
	}
	if tlsConfig != nil && tlsConfig.InsecureSkipVerify {
		t.Error("server verification is off by default")
	}
	if off, err := (config.TLS{}).Config(); off != nil || err != nil {
		t.Errorf("got %v, %v, want nil without TLS", off, err)
	}
}

func TestAHandshakeRereadsTheClientCertificate(t *testing.T) {
	cert, key := pair(t)
	newCert, newKey := pair(t)
	c, err := config.TLS{Enabled: true, CertFile: cert, KeyFile: key}.Config()
	renewed, errRenewed := tls.LoadX509KeyPair(newCert, newKey)
	if err != nil || errRenewed != nil {
		t.Fatal(err, errRenewed)
	}
	request := &tls.CertificateRequestInfo{
		Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.Ed25519},
	}
	for _, step := range []struct {
		from, to string
		want     tls.Certificate
	}{{newCert, cert, c.Certificates[0]}, {newKey, key, renewed}, {key, newKey, renewed}} {
		if err := os.Rename(step.from, step.to); err != nil {
			t.Fatal(err)
		}
		if got, err := c.GetClientCertificate(request); err != nil || !step.want.Leaf.Equal(got.Leaf) {
			t.Errorf("after moving %s: got another certificate, or %v", step.from, err)
		}
	}
}

// TestTableOfKeysIsComplete compares the package comment with the types.
func TestTableOfKeysIsComplete(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "doc.go", nil, parser.ParseComments|parser.PackageClauseOnly)
	if err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	p := c.PolicyOf(config.Topic{})
	c.Defaults = config.Policy{
		Lease: p.Lease, MaxConsumeTime: p.MaxConsumeTime, Retention: p.Retention, AttemptRetention: p.AttemptRetention, OnStoreDown: p.OnStoreDown.String(),
		StoreWait: p.StoreWait,
	}
	listed := table(file.Doc)
	existing := map[string]reflect.Value{}
	keys(reflect.ValueOf(c), "", existing)
	for key, value := range existing {
		cell, ok := listed[key]
		if !ok || (!value.IsZero() && !means(cell, value.Interface())) {
			t.Errorf("%s: the table says %q, the default is %v", key, cell, value)
		}
		delete(listed, key)
	}
	if len(listed) > 0 {
		t.Errorf("the table has keys that do not exist: %v", listed)
	}
}

func means(cell string, value any) bool {
	switch value := value.(type) {
	case time.Duration:
		d, err := time.ParseDuration(cell)
		return err == nil && d == value
	case []time.Duration:
		first, last, _ := strings.Cut(cell, " … ")
		return first == fmt.Sprintf("%v %v %v", value[0], value[1], value[2]) && means(last, value[len(value)-1])
	}
	return cell == fmt.Sprint(value)
}

// table returns the second column of the table of keys by the first.
func table(doc *ast.CommentGroup) map[string]string {
	column := regexp.MustCompile(`(?m)^\t(\S+)  +(\S+(?: \S+)*)`)
	_, rows, _ := strings.Cut(doc.Text(), "meaning\n")
	defaults := map[string]string{}
	for _, row := range column.FindAllStringSubmatch(rows, -1) {
		defaults[row[1]] = row[2]
	}
	return defaults
}

// keys adds every key below section with its value.
func keys(section reflect.Value, path string, into map[string]reflect.Value) {
	for i := range section.NumField() {
		name, option, _ := strings.Cut(section.Type().Field(i).Tag.Get("yaml"), ",")
		field := section.Field(i)
		at := path + name
		switch {
		case option == "inline":
			keys(field, path, into)
		case name == "":
		case field.Kind() == reflect.Struct:
			keys(field, at+".", into)
		case field.Type() == reflect.TypeFor[[]config.Topic]():
			keys(reflect.ValueOf(config.Topic{}), at+"[].", into)
		default:
			into[at] = field
		}
	}
}
