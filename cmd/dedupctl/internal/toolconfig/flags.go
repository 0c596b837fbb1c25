package toolconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/spf13/pflag"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/mysqldsn"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pgdsn"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Flags specify which consumer group a command applies to, and where its store and its broker are. They override the
// environment and the configuration file.
type Flags struct {
	File                           string
	Group, Namespace               string
	redis, mysql, postgres, sqlite string
	prefix, table                  string
	NameServers, Kafka             string
}

// connectionFlag describes one of the Flags.
type connectionFlag struct {
	name  string
	value *string
	key   string // the configuration key that it sets
	usage string
}

func (fl *Flags) all() []connectionFlag {
	return []connectionFlag{
		{"group", &fl.Group, "rocketmq.group", "the consumer `GROUP`; all other settings are read from the store"},
		{"namespace", &fl.Namespace, "rocketmq.namespace", "RocketMQ's `NAMESPACE`, if the group has one"},
		{"redis", &fl.redis, "store.redis.addrs", "`HOST:PORT` or redis:// URL of the store, or of its cache"},
		{"mysql", &fl.mysql, "store.mysql.dsn", "`DSN` of the store, such as 'user@tcp(host:3306)/shop'"},
		{"postgres", &fl.postgres, "store.postgres.dsn", "`DSN` of the store, such as postgres://user@host/shop"},
		{"sqlite", &fl.sqlite, "store.sqlite.file", "`FILE` of the store"},
		{"prefix", &fl.prefix, "store.redis.prefix", "`PREFIX` of the records, if it is not " + settings.RedisPrefix},
		{"table", &fl.table, "", "`TABLE` of the records, if it is not " + settings.Table},
		{"name-server", &fl.NameServers, "rocketmq.name_servers", "`HOST:PORT` of RocketMQ's name servers or proxy"},
		{"kafka", &fl.Kafka, "kafka.brokers", "`HOST:PORT` of one or more Kafka brokers"},
	}
}

// Register adds all connection flags, and --config, to f.
func (fl *Flags) Register(f *pflag.FlagSet) {
	f.StringVarP(&fl.File, "config", "c", "", "configuration `FILE`, for settings with no flag, such as TLS or sentinels")
	for _, flag := range fl.all() {
		if separator := shardSeparators[flag.name]; separator != "" {
			f.Var(joinedValue{flag.value, separator}, flag.name, flag.usage+"; repeat it for shards")
			continue
		}
		f.StringVar(flag.value, flag.name, "", flag.usage)
	}
}

// RegisterBroker adds only the flags that say where the broker is.
func (fl *Flags) RegisterBroker(f *pflag.FlagSet) {
	for _, flag := range fl.all() {
		if slices.Contains([]string{"name-server", "namespace", "kafka"}, flag.name) {
			f.StringVar(flag.value, flag.name, "", flag.usage)
		}
	}
}

// shardSeparators maps each repeatable flag to the separator between its values in the configuration.
var shardSeparators = map[string]string{"mysql": "\n", "table": ","}

// joinedValue is the value of a flag that can be repeated.
type joinedValue struct {
	text      *string
	separator string
}

func (v joinedValue) String() string { return *v.text }
func (joinedValue) Type() string     { return "string" }

var _ cli.Repeatable = joinedValue{}

func (joinedValue) Repeatable() {}

func (v joinedValue) Set(value string) error {
	if *v.text != "" {
		*v.text += v.separator
	}
	*v.text += value
	return nil
}

// Help ends the help of each command that has the [Flags].
const Help = `Pass the group, store and broker as flags, or set them in the environment:
  DEDUP_STORE_REDIS_ADDRS, DEDUP_STORE_MYSQL_DSN, DEDUP_STORE_POSTGRES_DSN or DEDUP_STORE_SQLITE_FILE
  DEDUP_ROCKETMQ_NAME_SERVERS and DEDUP_ROCKETMQ_GROUP, or DEDUP_KAFKA_BROKERS and DEDUP_KAFKA_GROUP
Set passwords in DEDUP_STORE_REDIS_PASSWORD, DEDUP_STORE_MYSQL_PASSWORD, PGPASSWORD, or
DEDUP_ROCKETMQ_ACCESS_KEY and DEDUP_ROCKETMQ_SECRET_KEY.`

// AddBroker is the advice for a command that needs the broker's address.
const AddBroker = "add --name-server HOST:PORT or --kafka HOST:PORT"

const errNoStore cli.UsageError = "the store address is required: add --redis HOST:PORT, --mysql DSN, " +
	"--postgres DSN or --sqlite FILE, and for messages --name-server HOST:PORT or --kafka HOST:PORT; --help lists the " +
	"equivalent environment variables"

// Load returns the configuration that the file, the environment and the flags give together. If keys outside the
// section store cannot be read, it also returns those mistakes, and uses only that section of the file.
func (fl *Flags) Load() (_ config.Config, unread config.Problems, _ error) {
	c, unread := LoadPartly(fl.File)
	if err := inSections(unread, wholeFile, "store"); err != nil {
		return c, nil, err
	}
	if unread != nil {
		defaults := config.Default()
		c.Application = ""
		c.RocketMQ = defaults.RocketMQ
		c.Kafka = defaults.Kafka
		c.Defaults = defaults.Defaults
		c.Topics = nil
	}
	if err := errors.Join(fl.applyToStore(&c), fl.ApplyToConsumer(&c)); err != nil {
		return c, nil, err
	}
	return c, unread, inSections(fl.AsSource(ProblemsOf(c.Validate())), "store")
}

// AsSource sets the flag as the source of each problem that it has caused.
func (fl *Flags) AsSource(problems config.Problems) config.Problems {
	for i, p := range problems {
		for _, flag := range fl.all() {
			if *flag.value != "" && flag.key != "" && strings.HasPrefix(p.Field, flag.key) {
				problems[i].Source = "--" + flag.name
			}
		}
	}
	return problems
}

// ApplyToConsumer puts the group, the namespace and the broker's address into c.
func (fl *Flags) ApplyToConsumer(c *config.Config) error {
	if fl.NameServers != "" && fl.Kafka != "" {
		return cli.UsageError("--name-server and --kafka are mutually exclusive")
	}
	if strings.ContainsAny(fl.NameServers+fl.Kafka, "@=") { // Suggested commands would repeat the password.
		return cli.UsageError("--name-server and --kafka must be HOST:PORT, without credentials")
	}
	group := cmp.Or(fl.Group, c.Group(), c.RocketMQ.Group)
	if fl.NameServers+fl.Kafka != "" {
		c.RocketMQ.NameServers = settings.SplitList(fl.NameServers)
		c.Kafka.Brokers = settings.SplitList(fl.Kafka)
	}
	onKafka := len(c.Kafka.Brokers) > 0 || (len(c.RocketMQ.NameServers) == 0 && c.UsesKafka())
	SetGroup(c, group, onKafka)
	c.RocketMQ.Namespace = cmp.Or(fl.Namespace, c.RocketMQ.Namespace)
	if onKafka && fl.Namespace != "" {
		return cli.UsageError("Kafka does not support namespaces: remove --namespace")
	}
	if !c.IsSet("application") {
		c.Application = group
	}
	return nil
}

// SetGroup sets the group of one broker in c, and clears the other broker's.
func SetGroup(c *config.Config, group string, onKafka bool) {
	c.RocketMQ.Group = group
	c.Kafka.Group = ""
	if onKafka {
		c.RocketMQ.Group = ""
		c.Kafka.Group = group
	}
}

func (fl *Flags) applyToStore(c *config.Config) error {
	s := &c.Store
	if err := fl.applyToRedis(c); err != nil {
		return err
	}
	s.Redis.Prefix = cmp.Or(fl.prefix, s.Redis.Prefix)
	s.MySQL.DSN = cmp.Or(config.Secret(fl.mysql), s.MySQL.DSN)
	s.Postgres.DSN = cmp.Or(config.Secret(fl.postgres), s.Postgres.DSN)
	s.SQLite.File = cmp.Or(fl.sqlite, s.SQLite.File)
	joinMySQLPassword(&s.MySQL)
	hasFlag := fl.redis+fl.mysql+fl.postgres+fl.sqlite != ""
	hasVariable := os.Getenv("DEDUP_STORE_MYSQL_DSN")+os.Getenv("DEDUP_STORE_POSTGRES_DSN")+
		os.Getenv("DEDUP_STORE_SQLITE_FILE") != ""
	if !c.IsSet("store.type") && (fl.File == "" || hasFlag || hasVariable) {
		if err := inferType(s); err != nil {
			return err
		}
	}
	s.MySQL.Table = cmp.Or(fl.table, s.MySQL.Table, settings.Table)
	s.Postgres.Table = cmp.Or(fl.table, s.Postgres.Table)
	s.SQLite.Table = cmp.Or(fl.table, s.SQLite.Table)
	return fl.checkUsed(*s)
}

// checkUsed returns an error for a flag that would have no effect on the store.
func (fl *Flags) checkUsed(s config.Store) error {
	used := map[string]bool{
		"mysql": s.Uses("mysql"), "postgres": s.Uses("postgres"), "sqlite": s.Uses("sqlite"),
		"prefix": len(s.Redis.Addrs) > 0, "table": s.Type != "redis",
	}
	for _, flag := range fl.all() {
		if isUsed, checked := used[flag.name]; checked && !isUsed && *flag.value != "" {
			return cli.UsageError(fmt.Sprintf("--%s has no effect on a %s store: remove it", flag.name, s.Type))
		}
	}
	return nil
}

// applyToRedis reads --redis. Unlike a consumer, the tool treats several addresses in that flag or in the equivalent
// variable as a cluster.
func (fl *Flags) applyToRedis(c *config.Config) error {
	if fl.redis != "" {
		if err := c.SetRedisAddrs(fl.redis); err != nil {
			return cli.UsageError("--redis: " + err.Error())
		}
	}
	if r := &c.Store.Redis; fl.redis+os.Getenv("DEDUP_STORE_REDIS_ADDRS") != "" {
		r.Cluster = r.Cluster || (len(r.Addrs) > 1 && r.Sentinel.MasterName == "")
	}
	return nil
}

// joinMySQLPassword puts a separate password into each DSN that has none, so that the command line needs none.
func joinMySQLPassword(m *config.MySQL) {
	if m.DSN == "" || m.Password == "" {
		return
	}
	password := m.Password.Reveal()
	dsns := mysqldsn.Split(m.DSN.Reveal())
	for i, dsn := range dsns {
		if o := parseMySQL(dsn); o != nil && o.Passwd == "" {
			o.Passwd = password
			dsns[i] = o.FormatDSN()
			m.Password = ""
		}
	}
	m.DSN = config.Secret(strings.Join(dsns, "\n"))
}

// parseMySQL returns nil for a DSN that the driver cannot read. The validation of the store then says why.
func parseMySQL(dsn string) *mysql.Config {
	defer func() { _ = recover() }() // The driver panics on the parameter strict.
	o, _ := mysql.ParseDSN(dsn)
	return o
}

// inferType sets the type of a store from the addresses that are given. Redis together with a database is a cache.
func inferType(s *config.Store) error {
	var databases []string
	for name, given := range map[string]bool{
		"mysql": s.MySQL.DSN != "" || s.MySQL.Address != "", "postgres": s.Postgres.DSN != "", "sqlite": s.SQLite.File != "",
	} {
		if given {
			databases = append(databases, name)
		}
	}
	slices.Sort(databases)
	hasRedis := len(s.Redis.Addrs) > 0
	switch {
	case len(databases) > 1:
		return cli.UsageError("more than one store is specified, " + strings.Join(databases, " and ") + ": keep only one")
	case len(databases) == 1 && hasRedis:
		s.Type = "layered"
		s.Layered.Index = databases[0]
	case len(databases) == 1:
		s.Type = databases[0]
	case !hasRedis:
		return errNoStore
	}
	return nil
}

// Arguments returns the flags as another command needs them, without passwords. For each password that it has left
// out, it returns the environment variable that can hold it.
func (fl *Flags) Arguments() (words, variables []string) {
	if fl.File != "" {
		words = append(words, "-c", fl.File)
	}
	for _, flag := range fl.all() {
		if *flag.value == "" {
			continue
		}
		values := []string{*flag.value}
		if flag.name == "mysql" {
			values = mysqldsn.Split(*flag.value)
		}
		for _, value := range values {
			value, variable := withoutPassword(flag.name, value)
			words = append(words, "--"+flag.name, value)
			if variable != "" && !slices.Contains(variables, variable) {
				variables = append(variables, variable)
			}
		}
	}
	return words, variables
}

// withoutPassword returns the valid value of a flag without its password. If it had one, it also returns the name of
// the environment variable for that password.
func withoutPassword(flag, value string) (_, variable string) {
	switch flag {
	case "redis":
		u, err := settings.ParseURL(value)
		if err != nil {
			break
		}
		if _, hasPassword := u.User.Password(); hasPassword {
			u.User = url.User(u.User.Username())
			return u.String(), "DEDUP_STORE_REDIS_PASSWORD"
		}
	case "mysql":
		if o := parseMySQL(value); o != nil && o.Passwd != "" {
			o.Passwd = ""
			return o.FormatDSN(), "DEDUP_STORE_MYSQL_PASSWORD"
		}
	case "postgres":
		if params, _ := pgdsn.Parse(value); params["password"]+params["sslpassword"] != "" {
			delete(params, "password")
			delete(params, "sslpassword")
			return pgdsn.Format(params), "PGPASSWORD"
		}
	}
	return value, ""
}
