package cli

import (
	"io"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// SetUpLog sends the log of the tool and of the clients to standard error.
func (t *Tool) SetUpLog(o config.Log) {
	var level slog.Level
	_ = level.UnmarshalText([]byte(o.Level)) // the configuration has been validated
	t.Log = NewLogger(t.Stderr, o.Format, level)
	slog.SetDefault(t.Log)
	open.LogTo(t.Log)
}

// NewLogger returns a logger that writes JSON if format is "json", and text otherwise.
func NewLogger(w io.Writer, format string, level slog.Level) *slog.Logger {
	o := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

// LoadConfig reads the configuration and sets up logging from its log section.
func (t *Tool) LoadConfig(file string) (config.Config, error) {
	c, err := config.Load(file)
	if err != nil {
		return c, err
	}
	t.SetUpLog(c.Log)
	return c, nil
}
