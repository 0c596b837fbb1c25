// Package layeredstore answers duplicates before they reach your database. Use this when
// many of your messages are duplicates and the database is what limits you. Where few are,
// use the database alone.
//
// Start with [New]. A [Store] has two layers:
//
//   - the index, such as mysqlstore, is durable. Only the index decides that a key may run.
//   - the cache, such as redisstore, remembers for some minutes which keys are done. It may
//     forget anything at any time: a key that the cache does not know goes to the index.
//     Metrics and the configuration file call it "recent".
//
// The cache learns that a key is done a few milliseconds after the index has saved it.
// While fewer than one in ten lookups find a done key, the Store uses the cache for one key
// in 32 only, so that it costs nearly nothing.
//
// # Failures
//
// When the cache is down, slow or empty, duplicates go to the index. Messages wait for the
// cache for a tenth of a second at most, and then bypass it for a while: 10 ms after the
// first failure, up to a second while failures go on.
//
// When the index is down, duplicates that the cache knows are still skipped. Everything else
// fails as without layers.
//
// When the index has lost records, as after a restore, the cache may still call keys done whose
// transactions are lost, too. Run Guard.Watch of package dedup: as soon as it has noticed the
// loss, transactions bypass the cache until all its earlier entries have expired.
// Claims still use the cache, because their work is not part of the index.
package layeredstore
