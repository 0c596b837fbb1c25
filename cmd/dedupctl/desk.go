package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// errNoRecord is what the verbs about one key say of a key without a record.
var errNoRecord = errors.New("no record: a message with this key would run")

// withKey reads the flags of a verb about one key, which stands before or behind
// them, and calls do with the store that -config describes.
func (t *tool) withKey(
	ctx context.Context, f *flag.FlagSet, args []string, do func(context.Context, open.Inspector, store.Key) error,
) (err error) {
	file := f.String("config", "", "configuration `FILE`; only its section store is read")
	name, args := operand(f, args)
	if err := t.parse(f, args, "config"); err != nil {
		return err
	}
	if name == "" {
		return usageError(f.Name() + ": KEY is missing: copy it from the log")
	}
	k, err := store.ParseKey(name)
	if err != nil {
		return usageError(f.Name() + ": " + err.Error())
	}
	c, err := config.LoadStore(*file)
	if err != nil {
		return err
	}
	if _, hashed := k.Bounded().Unbounded(); hashed && c.SharesWithJava() {
		return errors.New("this key is shortened: part of it is a digest. Pass the whole key: the Java library " +
			"stores records under it")
	}
	open.LogTo(slog.New(slog.DiscardHandler)) // the error tells enough
	records, closeRecords, err := open.Records(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeRecords()) }()
	return do(ctx, records, k)
}

// operand takes the first word that is no flag out of args.
func operand(f *flag.FlagSet, args []string) (word string, rest []string) {
	f.SetOutput(io.Discard)
	if f.Parse(args) != nil || f.NArg() == 0 {
		return "", args // parse tells what is wrong
	}
	at := len(args) - f.NArg()
	return args[at], slices.Concat(args[:at], args[at+1:])
}
