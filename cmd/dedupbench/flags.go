package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// settings holds the flags of "dedupbench consume". The embedded workload is the same for all compared consumers.
type settings struct {
	workload
	Size, Reps        int
	DuplicatePercent  int
	Candidates        []*candidate
	Against, Profiles string
	Timeout           time.Duration
}

const (
	inRedis  = "redis"
	inMySQL  = "mysql"
	inSQLite = "sqlite"
	inMemory = "memory"

	plainName   = "plain"
	handName    = "hand"
	oursName    = "ours"
	layeredName = "layered" // ours, with Redis in front of MySQL
)

// parse reads the flags and returns all invalid values in one error.
func parse(args []string, log io.Writer) (settings, error) {
	var s settings
	var own string
	f := flag.NewFlagSet("dedupbench consume", flag.ContinueOnError)
	f.SetOutput(log)
	f.Usage = func() { help(f) }
	f.StringVar(&s.NameServer, "namesrv", os.Getenv("DEDUP_TEST_NAMESRV"), "`host:port` of the name server")
	f.StringVar(&s.Store, "store", inRedis, "`where` to keep records: redis, mysql, sqlite or memory")
	f.StringVar(&s.Redis, "redis", os.Getenv("DEDUP_TEST_REDIS"), "`host:port` of Redis")
	f.StringVar(&s.MySQL, "mysql", "", "`host:port` of MySQL or MariaDB, for root without password and the database "+
		"dedup, or user:password@tcp(host:port)/database (default: DEDUP_TEST_MARIADB)")
	f.IntVar(&s.Batch, "batch", 1, "`number` of messages in a callback at most")
	f.IntVar(&s.Callbacks, "callbacks", 64, "`number` of callbacks that run at the same time")
	f.IntVar(&s.DuplicatePercent, "dup", 0, "`percentage` of duplicates; none comes soon after its first message")
	f.DurationVar(&s.Work, "work", 0, "`time` that the handler takes for a message (it sleeps)")
	f.DurationVar(&s.Linger, "linger", 0,
		"`time` that a claim of ours may wait for others (default 200µs; negative: none)")
	f.BoolVar(&s.Transact, "tx", false,
		"the handler adds a row to a table of MySQL; ours does it in the transaction of the record")
	f.IntVar(&s.Rate, "rate", 0, "`number` of messages per second at most; 0: as fast as possible")
	f.IntVar(&s.Messages, "messages", 20_000, "`number` of messages in a run")
	f.IntVar(&s.Size, "size", 200, "`bytes` in a message's body")
	f.IntVar(&s.Reps, "reps", 5, "`number` of runs of each consumer")
	f.StringVar(&own, "contenders", "",
		"`names` of our consumers to run (default plain,hand,ours; hand needs redis or mysql; layered is ours with "+
			"Redis in front of mysql)")
	f.Func("contender", "`name=command` of your own consumer; may be repeated", s.add)
	f.StringVar(&s.Against, "against", "", "git `revision` of this repository; its build of ours takes part, too")
	f.DurationVar(&s.Timeout, "timeout", 2*time.Minute, "longest `time` of a run")
	f.StringVar(&s.Profiles, "profiles", "", "existing `folder` for a CPU profile of each consumer's last run")
	if err := f.Parse(args); err != nil {
		return s, err
	}
	s.MySQL = cmp.Or(s.MySQL, os.Getenv("DEDUP_TEST_MARIADB"))
	if own == "" {
		own = "plain,hand,ours"
		if s.Store == inSQLite || s.Store == inMemory {
			own = "plain,ours"
		}
	}
	for i, name := range strings.Split(own, ",") {
		s.Candidates = slices.Insert(s.Candidates, i, &candidate{Name: name})
	}
	return s, errors.Join(s.problems(f.Args())...)
}

func help(f *flag.FlagSet) {
	fmt.Fprintln(f.Output(), "usage: dedupbench consume [flags]")
	f.PrintDefaults()
	fmt.Fprintln(f.Output(), "\ndocs/benchmarks.md describes what the command of a -contender must do.")
}

func (s *settings) add(text string) error {
	name, command, _ := strings.Cut(text, "=")
	if name == "" || command == "" {
		return errors.New("want name=command")
	}
	s.Candidates = append(s.Candidates, &candidate{Name: name, Command: command})
	return nil
}

// has reports whether the built-in consumer with this name, such as "plain", is among those to benchmark.
func (s *settings) has(name string) bool {
	return slices.ContainsFunc(s.Candidates, func(c *candidate) bool { return c.Command == "" && c.Name == name })
}

func (s *settings) problems(rest []string) (all []error) {
	check := func(ok bool, format string, args ...any) {
		if !ok {
			all = append(all, fmt.Errorf(format, args...))
		}
	}
	check(len(rest) == 0, "%q are not flags", rest)
	check(s.NameServer != "", "-namesrv is missing; set it or DEDUP_TEST_NAMESRV")
	check(s.Store != inRedis || s.Redis != "", "-redis is missing; set it or DEDUP_TEST_REDIS")
	check(s.Store != inMySQL || s.MySQL != "", "-mysql is missing; set it or DEDUP_TEST_MARIADB")
	check(slices.Contains([]string{inRedis, inMySQL, inSQLite, inMemory}, s.Store),
		"-store is %q, want redis, mysql, sqlite or memory", s.Store)
	check(s.DuplicatePercent >= 0 && s.DuplicatePercent <= 90, "-dup is %d, want 0 to 90", s.DuplicatePercent)
	check(!s.Transact || s.Store == inMySQL, "-tx needs -store mysql")
	check(!s.has(layeredName) || s.Store == inMySQL && s.Redis != "",
		"-contenders: layered needs -store mysql, and -redis")
	check(s.Work >= 0 && s.Rate >= 0, "-work and -rate are %v and %d, want 0 or more", s.Work, s.Rate)
	check(dedup.Options{Linger: s.Linger}.Validate() == nil, "-linger is %v, want up to 100ms", s.Linger)
	check(s.Batch > 0 && s.Batch <= 1024, "-batch is %d, want 1 to 1024", s.Batch)
	check(s.Callbacks > 0 && s.Reps > 0, "-callbacks and -reps are %d and %d, want 1 or more", s.Callbacks, s.Reps)
	check(s.Messages >= 100, "-messages is %d, want 100 or more", s.Messages)
	check(s.Size >= headerSize, "-size is %d, want %d or more", s.Size, headerSize)
	for _, c := range s.Candidates {
		check(c.Command != "" || slices.Contains([]string{plainName, handName, oursName, layeredName}, c.Name),
			"-contenders: %q is unknown, want plain, hand, ours or layered", c.Name)
		check(c.Command != "" || c.Name != handName || s.Store == inRedis || s.Store == inMySQL,
			"-contenders: hand needs -store redis or mysql")
	}
	return all
}
