package main

import (
	"io"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// setUpLog sends the log of the tool and of the clients to standard error.
func (t *tool) setUpLog(o config.Log) {
	var level slog.Level
	_ = level.UnmarshalText([]byte(o.Level)) // the configuration has been validated
	t.log = logger(t.stderr, o.Format, level)
	slog.SetDefault(t.log)
	open.LogTo(t.log)
}

func logger(w io.Writer, format string, level slog.Level) *slog.Logger {
	o := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

// loadConfig reads the configuration and sets up logging from its log section.
func (t *tool) loadConfig(file string) (config.Config, error) {
	c, err := config.Load(file)
	if err != nil {
		return c, err
	}
	t.setUpLog(c.Log)
	return c, nil
}
