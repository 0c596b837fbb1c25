package config

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
)

// secretFiles is embedded in each section whose client can reread its password.
type secretFiles = configfile.Loaded

var _ = []configfile.Section{(*Redis)(nil), (*MySQL)(nil), (*Postgres)(nil), (*SASL)(nil)}

// Secret is a string that is redacted when it is printed, encoded or logged. Call Reveal to get its value.
type Secret string

// Reveal returns the secret.
func (s Secret) Reveal() string { return string(s) }

// String returns "(secret)", or "" if the secret is empty.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "(secret)"
}

// Format writes the redacted string for every verb, including %#v.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, s.String()) } // fmt reports its own errors

// MarshalText returns the redacted string, so that JSON, YAML, TOML and XML output omits the secret.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// LogValue returns the redacted string for slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }
