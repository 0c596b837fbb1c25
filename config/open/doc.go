// Package open creates the store, the listener and the push consumer from a
// configuration. Use this when your program is configured by a file or by its
// environment. It links the drivers of all stores except PostgreSQL and SQLite. Import those yourself:
//
//	import _ "github.com/jackc/pgx/v5/stdlib" // or "github.com/lib/pq"; with both, pgx is used
//	import _ "modernc.org/sqlite"
//
// A whole consumer, with errors left out:
//
//	c, err := config.Load("consumer.yaml")
//	records, closeRecords, err := open.Store(ctx, c)
//	l, err := open.Listener(c, records, open.Options{})
//	err = open.Run(ctx, c, l, handle)
//	err = closeRecords()
//
// Every function validates its configuration first and returns [config.Problems] if it
// is wrong. An error of a server begins with its section, such as
// store.redis, and never holds a secret.
package open
