package storeadmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/mysqldsn"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// Wanted identifies the consumers that a command applies to; see [status.ReadGroups].
type Wanted struct {
	Group        status.GroupName
	Applications []string
}

// ErrNoFirstShard is returned when none of the given databases is the wanted consumers' first shard.
var ErrNoFirstShard = errors.New("shard 0, which holds the consumers' status, is missing")

// candidate is one of the given tables in one of the given databases. It may be a shard.
type candidate struct {
	config config.MySQL // with one DSN and one table
	store  *mysqlstore.Store
	err    error                 // why it could not be read
	wanted []status.Registration // those in its table
	index  int                   // its number as a shard, or -1

	outdated bool // see markOutdated
}

func (c *candidate) String() string { return tableName(c.config) }

// splitShards returns a section for each combination of the DSNs and the tables in c.
func splitShards(c config.MySQL) (all []config.MySQL) {
	dsns := mysqldsn.Split(c.DSN.Reveal())
	if len(dsns) == 0 {
		dsns = []string{""} // The section has the separate keys.
	}
	for _, dsn := range dsns {
		for table := range strings.SplitSeq(c.Table, ",") {
			one := c
			one.DSN = config.Secret(dsn)
			one.Table = strings.TrimSpace(table)
			all = append(all, one)
		}
	}
	return all
}

// FirstShard returns c with only its first DSN and table, so that it can be checked like the section of a consumer.
func FirstShard(c config.MySQL) config.MySQL { return splitShards(c)[0] }

// shardRecords opens the given tables, and finds out from the consumers' registrations which shard each of them is. It
// fails if it cannot read the first shard, which has the consumers' status. The store's method Doubt returns any other
// problem.
func shardRecords(ctx context.Context, all []config.MySQL, wanted Wanted) (store.Store, func() error, error) {
	candidates, closeAll, err := newCandidates(all)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, mysqlTimeout)
	defer cancel()
	inParallel(candidates, func(_ int, c *candidate) { c.readRegistrations(ctx, wanted) })
	s, err := newShardSet(candidates)
	if err != nil {
		return nil, nil, errors.Join(err, closeAll())
	}
	return s, closeAll, nil
}

// newCandidates does not connect yet. The tables of one database share a pool.
func newCandidates(all []config.MySQL) (candidates []*candidate, closeAll func() error, _ error) {
	pools := map[config.Secret]*sql.DB{}
	closeAll = func() (err error) {
		for _, db := range pools {
			err = errors.Join(err, db.Close())
		}
		return err
	}
	for _, one := range all {
		c := &candidate{config: one, index: -1}
		var err error
		db := pools[one.DSN]
		if db == nil {
			db, c.store, err = connect.NewMySQL(one, limitSilence)
		} else {
			c.store, err = connect.NewMySQLOn(db, one)
		}
		if err != nil {
			return nil, nil, errors.Join(err, closeAll())
		}
		pools[one.DSN] = db
		candidates = append(candidates, c)
	}
	return candidates, closeAll, nil
}

// tableName returns the server, the database and the table of a valid section with one DSN, but not the account.
func tableName(c config.MySQL) string {
	if o, err := mysql.ParseDSN(c.DSN.Reveal()); err == nil && c.DSN != "" {
		c.Address = o.Addr
		c.Database = o.DBName
	}
	return c.Address + "/" + c.Database + "." + c.Table
}

func (c *candidate) readRegistrations(ctx context.Context, wanted Wanted) {
	all, err := status.ReadRegistrations(ctx, c.store, wanted.Group, wanted.Applications...)
	c.wanted = all
	if err != nil {
		c.err = catalog.TableUnread.With(c, catalog.Quoted{Err: err})
	}
}

// numberShards sets the index of each candidate that the latest consumers use as a shard, and returns how many shards
// they have. The result is 0 if no candidate is their first shard.
func numberShards(candidates []*candidate) (count int, _ error) {
	for _, nodes := range latestNodes(candidates) {
		for _, c := range candidates {
			for _, r := range c.wanted {
				switch {
				case !nodes[r.Node]:
				case c.index >= 0 && c.index != r.Index:
					return 0, fmt.Errorf("%v is shard %d for some consumers, and shard %d for others: specify a single group, or "+
						"wait a few minutes after a deploy", c, c.index, r.Index)
				default:
					c.index = r.Index
					count = max(count, r.Count)
				}
			}
		}
	}
	return count, nil
}

// latestNodes returns, for each group, the processes that have last registered with a first shard. Earlier ones may
// have had other shards. If several candidates are a first shard, it takes the one that was used last.
func latestNodes(candidates []*candidate) map[status.GroupName]map[string]bool {
	ages := map[status.GroupName]time.Duration{}
	firsts := map[status.GroupName]*candidate{}
	for _, c := range candidates {
		for _, r := range c.wanted {
			if name := r.Group; r.Index == 0 && (firsts[name] == nil || r.Age < ages[name]) {
				ages[name] = r.Age
				firsts[name] = c
			}
		}
	}
	nodes := map[status.GroupName]map[string]bool{}
	for name, first := range firsts {
		nodes[name] = map[string]bool{}
		for _, r := range first.wanted {
			if r.Group == name && r.Index == 0 && r.Age < ages[name]+2*status.ShardInterval {
				nodes[name][r.Node] = true
			}
		}
	}
	return nodes
}

// markOutdated finds the copies of a shard to which the consumers no longer write, such as the old primary after a
// failover. A process registers with the first shard last, and only if all others have responded. So no shard can lag
// behind the first, and the first lags behind the second only if the consumers cannot write to it.
func markOutdated(candidates []*candidate) {
	for _, c := range candidates {
		c.outdated = c.index >= 0 && slices.ContainsFunc(candidates, func(other *candidate) bool {
			isMeasure := other.index == 0 || (c.index == 0 && other.index == 1)
			return isMeasure && c.lagsBehind(other)
		})
	}
}

// lagsBehind reports whether a group kept registering with other after it stopped registering with c.
func (c *candidate) lagsBehind(other *candidate) bool {
	ages := map[status.GroupName]time.Duration{}
	for _, r := range c.wanted {
		if age, known := ages[r.Group]; !known || r.Age < age {
			ages[r.Group] = r.Age
		}
	}
	return slices.ContainsFunc(other.wanted, func(r status.Registration) bool {
		return ages[r.Group] > r.Age+2*status.ShardInterval
	})
}

// errNoFirstShard explains why none of the candidates is the first shard.
func errNoFirstShard(candidates []*candidate) error {
	var reasons []string
	for _, c := range candidates {
		if c.err != nil {
			reasons = append(reasons, c.err.Error())
		}
	}
	other := slices.IndexFunc(candidates, func(c *candidate) bool { return len(c.wanted) > 0 })
	switch {
	case len(reasons) > 0:
	case other < 0:
		reasons = []string{"no consumer in the group has used any of these tables as a shard; check the group and the " +
			"addresses, and if you do not use shards, pass only one --mysql and --table"}
	default:
		count := candidates[other].wanted[0].Count
		reasons = []string{fmt.Sprintf("the records are stored in %d shards; %s", count, catalog.AddShards)}
	}
	return fmt.Errorf("%w: %s", ErrNoFirstShard, strings.Join(reasons, "; "))
}

// withoutGaps removes the candidates that are not shards, but only combine the database of one shard with the table
// name of another. They are not the operator's mistake, because a database need not have every table.
func withoutGaps(candidates []*candidate) []*candidate {
	databases := map[config.Secret]bool{}
	tables := map[string]bool{}
	for _, c := range candidates {
		if c.index >= 0 {
			databases[c.config.DSN] = true
			tables[c.config.Table] = true
		}
	}
	return slices.DeleteFunc(candidates, func(c *candidate) bool {
		return c.index < 0 && databases[c.config.DSN] && tables[c.config.Table]
	})
}

// misfits returns a sentence for each candidate that cannot be read, is not a shard, is outdated or is repeated.
func misfits(candidates []*candidate) (texts []catalog.Text) {
	taken := map[int]*candidate{}
	for _, c := range candidates {
		switch other := taken[c.index]; {
		case c.err != nil:
			texts = append(texts, c.err)
		case c.index < 0:
			texts = append(texts, catalog.NotAShard.With(c))
		case c.outdated:
			texts = append(texts, catalog.ShardOutdated.With(c))
		case other != nil:
			texts = append(texts, catalog.ShardTwice.With(c.index, other, c))
		default:
			taken[c.index] = c
		}
	}
	return texts
}

// isShard reports whether the only given table is one of several shards of the wanted consumers. Their registrations
// remain after they have stopped sharding, so their settings in the table count, too.
func isShard(ctx context.Context, s *mysqlstore.Store, wanted Wanted) bool {
	c := &candidate{store: s}
	c.readRegistrations(ctx, wanted) // The command itself reports a table that cannot be read.
	if len(c.wanted) == 0 {
		return false
	}
	// In a later shard, the settings of a stopped consumer may be older than the sharding.
	isFirst := !slices.ContainsFunc(c.wanted, func(r status.Registration) bool { return r.Index > 0 })
	// After an error, the registrations decide.
	groups, _ := status.ReadGroups(ctx, s, wanted.Group, wanted.Applications...)
	for _, g := range groups {
		for _, v := range g.Versions {
			isCurrent := isFirst || len(v.Processes) > 0
			if isCurrent && v.Values["store.mysql.shards"] == "1" {
				return false
			}
		}
	}
	return true
}

// inParallel calls do for all elements at the same time, and waits for the calls.
func inParallel[E any](all []E, do func(i int, element E)) {
	var calls sync.WaitGroup
	for i, element := range all {
		calls.Go(func() { do(i, element) })
	}
	calls.Wait()
}
