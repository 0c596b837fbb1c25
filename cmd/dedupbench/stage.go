package main

import (
	"errors"
	"flag"
	"fmt"
	"time"
)

// stage is what a contender is told, each field in an environment variable.
type stage struct {
	NameServer, Topic, Warmup, Group   string
	Messages, Distinct                 int
	Batch, Callbacks, Rate             int
	Work, Linger                       time.Duration
	Transact                           bool
	Store, Redis, Prefix, MySQL, Table string
	Contender, Profile                 string
}

// contract tells strangers how a program of theirs takes part; format goes on after the
// list of variables.
const contract = `
A consumer of your own takes part with -contender NAME=COMMAND, which sh runs. It must
consume DEDUPBENCH_TOPIC as the group DEDUPBENCH_GROUP from the first offset, and exit
with 0 when DEDUPBENCH_MESSAGES messages are acknowledged. These variables tell it how:

`

const format = `
KEYS of a message is its business key, such as order-17. The body begins with two numbers
of 4 bytes each, big-endian: that of the message and that of its key, both from 0. Bytes
"x" fill it up to -size.

It need not print anything: then its whole process is measured, its start included. For
exact figures, let its last line be JSON such as this. Every field may be missing:

  {"messages": 20000, "lost": 0, "extra": 0, "warmup": 4000, "seconds": 0.51,
   "cpu_us": 580000, "p50_us": 1320, "p99_us": 7964, "trips": 2400}

"lost" counts keys that never ran, "extra" the runs beyond the first of a key: unless both
are 0, the run is invalid. Nobody checks a program that leaves them out.
"warmup" counts the messages of the warm-up. "seconds" and "cpu_us", processor time, begin
with the first message after it. "p50_us" and "p99_us" are the time that callbacks took
beside DEDUPBENCH_WORK, and "trips" the requests to the store.

If it fails, the end of its standard error is shown.
`

// variables has a flag for each field, named like its environment variable. Programs
// built from other revisions read them, too: add variables, but change none.
func (s *stage) variables() *flag.FlagSet {
	f := flag.NewFlagSet("", flag.ContinueOnError)
	text := func(to *string, name, usage string) { f.StringVar(to, "DEDUPBENCH_"+name, *to, usage) }
	count := func(to *int, name, usage string) { f.IntVar(to, "DEDUPBENCH_"+name, *to, usage) }
	text(&s.NameServer, "NAMESRV", "host:port of the name server")
	text(&s.Topic, "TOPIC", "topic to consume")
	text(&s.Warmup, "WARMUP", "topic with a fifth as many messages, to warm up with first; may be ignored or empty")
	text(&s.Group, "GROUP", "consumer group")
	count(&s.Messages, "MESSAGES", "number of messages in the topic")
	count(&s.Distinct, "KEYS", "number of different business keys; the other messages are duplicates")
	count(&s.Batch, "BATCH", "most messages in a callback")
	count(&s.Callbacks, "CALLBACKS", "callbacks that run at the same time")
	count(&s.Rate, "RATE", "most messages to begin per second; 0: no limit")
	f.DurationVar(&s.Work, "DEDUPBENCH_WORK", s.Work, "how long to sleep for each message, such as 1ms")
	f.DurationVar(&s.Linger, "DEDUPBENCH_CLAIM_DELAY", s.Linger, "linger of this library; 0s: its default")
	f.BoolVar(&s.Transact, "DEDUPBENCH_TX", s.Transact, "true: add a row to a table of yours for each message that runs")
	text(&s.Store, "STORE", "where to keep records: redis, mysql, sqlite or memory")
	text(&s.Redis, "REDIS", "host:port of Redis")
	text(&s.Prefix, "PREFIX", "keys in Redis that begin with this are deleted afterwards")
	text(&s.MySQL, "MYSQL", "host:port or DSN of MySQL, as given with -mysql")
	text(&s.Table, "TABLE", "the MySQL table of this name is dropped afterwards")
	text(&s.Contender, "CONTENDER", "name of the contender")
	text(&s.Profile, "PROFILE", "file for a CPU profile; may be empty")
	return f
}

// warmup is the stage before this one, with a group and records of its own.
func (s stage) warmup() stage {
	s.Topic, s.Group, s.Prefix = s.Warmup, s.Group+"-warmup", s.Prefix+"warmup:"
	s.Messages /= 5
	s.Distinct = s.Messages
	return s
}

// env is the stage as environment variables.
func (s stage) env() (all []string) {
	s.variables().VisitAll(func(f *flag.Flag) { all = append(all, f.Name+"="+f.Value.String()) })
	return all
}

// stageOf reads an environment back.
func stageOf(lookup func(string) (string, bool)) (s stage, err error) {
	variables := s.variables()
	variables.VisitAll(func(f *flag.Flag) {
		if text, has := lookup(f.Name); has && f.Value.Set(text) != nil {
			err = errors.Join(err, fmt.Errorf("%s is %q", f.Name, text))
		}
	})
	if err == nil && s.Messages == 0 {
		err = errors.New("DEDUPBENCH_MESSAGES is missing")
	}
	return s, err
}
