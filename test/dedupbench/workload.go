package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"
)

// workload describes one run. It is passed to the candidate's process in the DEDUPBENCH_ environment variables,
// which README.md lists.
type workload struct {
	NameServer, Topic, Group string
	Messages, Distinct       int // the number of messages, and of different keys among them
	Batch, Callbacks, Rate   int
	Work                     time.Duration
	StopAfter                time.Duration // the time to measure after a warm-up; 0 to measure the whole topic
	Turns                    turns
	Transact, Orderly        bool
	Pgxpool                  bool // on PostgreSQL, use a pgxpool.Pool instead of a sql.DB
	Store                    string
	Redis, MySQL, Postgres   string
	Prefix, Table            string // the Redis key prefix and the table of this run
	Candidate, Profile       string

	// Only "dedupbench full" and "tool" set the following fields. They have no environment variables.
	RedisDatabase int    // 0 except for a prefilled store
	Keys          string // risingKeys or randomKeys
	Prefill       int    // the records of a prefilled store
}

// repeats returns the most handlers that can have started without their success being recorded. A crash repeats them.
// It returns 0 for a consumer without such a limit, or with an unknown one.
func (s workload) repeats() int {
	callbacks := s.Callbacks
	if s.Orderly {
		callbacks = queues
	}
	recordsEachMessage := s.Candidate == handName && s.Store != inRedis && !s.Transact
	switch {
	case s.Candidate == plainName || !slices.Contains(builtInNames, s.Candidate):
		return 0
	case recordsEachMessage:
		return callbacks
	case s.usesLibrary() && s.Transact && s.Candidate != batchTxName: // Each handler needs a connection.
		return min(callbacks*s.Batch, s.poolSize())
	}
	return callbacks * s.Batch
}

// variables maps each DEDUPBENCH_ environment variable to a field, using a FlagSet only to parse and format the
// values. Users' own benchmark programs read these variables, too.
func (s *workload) variables() *flag.FlagSet {
	f := flag.NewFlagSet("", flag.ContinueOnError)
	for name, field := range map[string]*string{
		"NAMESRV": &s.NameServer, "TOPIC": &s.Topic, "GROUP": &s.Group,
		"STORE": &s.Store, "REDIS": &s.Redis, "PREFIX": &s.Prefix, "MYSQL": &s.MySQL, "TABLE": &s.Table,
		"POSTGRES": &s.Postgres, "CONTENDER": &s.Candidate, "PROFILE": &s.Profile,
	} {
		f.StringVar(field, "DEDUPBENCH_"+name, *field, "")
	}
	for name, field := range map[string]*int{
		"MESSAGES": &s.Messages, "KEYS": &s.Distinct, "BATCH": &s.Batch, "CALLBACKS": &s.Callbacks, "RATE": &s.Rate,
		"TURN_COUNT": &s.Turns.Count, "TURN_INDEX": &s.Turns.Index,
	} {
		f.IntVar(field, "DEDUPBENCH_"+name, *field, "")
	}
	f.DurationVar(&s.Work, "DEDUPBENCH_WORK", s.Work, "")
	f.DurationVar(&s.StopAfter, "DEDUPBENCH_TIME", s.StopAfter, "")
	f.DurationVar(&s.Turns.Length, "DEDUPBENCH_TURN", s.Turns.Length, "")
	f.BoolVar(&s.Orderly, "DEDUPBENCH_ORDERLY", s.Orderly, "")
	f.BoolVar(&s.Pgxpool, "DEDUPBENCH_PGXPOOL", s.Pgxpool, "")
	f.BoolVar(&s.Transact, "DEDUPBENCH_TX", s.Transact, "")
	return f
}

// env returns the workload as NAME=value environment variables.
func (s workload) env() (all []string) {
	s.variables().VisitAll(func(f *flag.Flag) { all = append(all, f.Name+"="+f.Value.String()) })
	return all
}

// workloadFromEnv reads a workload from the environment variables.
func workloadFromEnv(lookup func(string) (string, bool)) (s workload, err error) {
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
