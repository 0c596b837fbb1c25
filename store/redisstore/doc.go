// Package redisstore stores deduplication records in Redis 6.2 or later, or in a compatible server such as Valkey. Use
// it when consumers run on multiple machines and your Redis has appendonly enabled.
//
// Start with [New]. You are responsible for creating and closing the client:
//
//	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:6379"})
//	records, err := redisstore.New(client, redisstore.Options{})
//
// Then call [Store.Check] to test the server; [Store.Inspect] also returns recommendations.
//
// # Clients
//
// Pass the client that your service already has: a go-redis v9 standalone, Sentinel or cluster client. The Store does
// not change its options. New rejects a ring, a cluster client that reads from replicas, and a client that would wait
// forever for an unresponsive server.
//
// With default options, go-redis ignores context deadlines. The Store then runs
// each round trip in a goroutine, and stops waiting at the deadline or after a timeout that
// fits all tries into a third of [Options].MinLease: 2 s by default. "ReadTimeout" below means
// that timeout. An abandoned round trip sends nothing more, but keeps its goroutine and
// connection until the client's own timeout; [Store.Wait] waits for it.
//
// To avoid that goroutine, use the options from [ClientOptions]: ContextTimeoutEnabled, and a ReadTimeout that,
// multiplied by MaxRetries + 1 (for a cluster, MaxRedirects + 1), is less than a third of MinLease.
//
// # Permissions
//
// With the default prefix, the Redis user needs these permissions:
//
//	ACL SETUSER dedup on >password ~dedup:* resetchannels -@all +select +eval +evalsha +get +set +del +pttl +pexpire +time +info +hset +hgetall +hrandfield +hdel
//
// A cluster client also needs +cluster|slots and +command (go-redis keeps resending COMMAND until it succeeds), and a
// client with a ClientName needs +client|setname. Scan needs +scan or, in a cluster, +cluster|getkeysinslot. The hash
// commands are for metadata, where the listeners store their key settings and the counts for dedupctl. Without
// +hrandfield and +hdel, expired metadata piles up and slows down dedupctl. LookUp is faster with +getex. While compact
// records exist, every Store needs +hmget +hsetnx.
//
// # Guarantees
//
// Every operation is one command on one key, so it is atomic, and nearly always one round trip. Completes, and claims
// on free or done keys, are plain SETs; everything else is a Lua script.
//
// Only the server measures time; "Compact records" below has the one exception. Every record
// has an expiry. If the reply to a claim is lost, the claim is retried, and the
// server recognizes its owner ID. When the server is out of memory, claims fail, but
// Settle, Renew and SaveSteps still work. Errors never contain a password.
//
// On Redis 6.2 the Store uses only scripts, and they ignore min-replicas-to-write. Settle and SaveSteps also fail there
// when memory is full.
//
// # Limitations
//
// Redis can lose the most recent records in a failover, because replication is asynchronous, or in a crash without
// appendonly. If eviction is enabled, it can lose any record. Lost keys are processed again, and lost steps are
// repeated. [Store.Heartbeat] detects data loss and changes to the server's clock.
//
// If a key is completed twice and the first retention was longer, the second complete restores that retention with a
// second command. If the process exits between the two, the shorter retention applies.
//
// A done record that has lost its expiry still returns Done. It gets a new expiry
// from the next complete, not from a claim.
//
// # Batching
//
// A call for several keys is one pipeline. A call for one key is sent immediately, and calls that arrive while it is in
// flight share the next pipeline. A call that takes longer than 20 ms no longer delays others, and each master of a
// cluster has its own queue. For a shared pipeline, your client's hooks get a context without the callers' context
// values.
//
// No call is sent after its context's deadline. Every call returns by that deadline,
// or up to a quarter of ReadTimeout later if it shares a pipeline. A canceled call that is still queued returns
// immediately; one that is being sent returns within ReadTimeout.
//
// If a caller gives up while its claim is in flight, the claim may still be granted, so the next claim or release with
// the same owner ID waits for it. If the abandoned claim arrives even later, its key stays busy for one lease.
//
// # Records
//
// A record's name is Options.Prefix, then [store.Key.String] in braces, which
// make it a hash tag. Its value has one of these forms, with 32 hex digits as owner ID,
// durations in milliseconds, and a fencing token of 0 if none was issued:
//
//	P|owner|attempt|runs|lease|attemptRetention|fencingToken   claimed    expires after lease + attemptRetention
//	R|owner|attempt|runs|attemptRetention|fencingToken         released   expires after attemptRetention
//	D|owner|retention                                          done       expires after retention
//	X|owner|attempt|retention                                  dead       expires after retention
//
// The last 16 digits of an owner ID identify the message, see [store.Owner.For]. attempt
// counts the claims, except those released before the handler ran. runs counts the claims
// released after the handler ran. A claim has expired when the record's time to live is
// no longer than its attempt retention.
//
// If a key that is not done has [store.Steps], a colon and the steps follow the last field. The
// plain SET of a claim or complete returns the old value, so each of them receives the steps, too: up to 16 kB, which
// your client's hooks can see. Keep step results small.
// If a done key has a [store.Fingerprint], a colon and its 16 hex digits follow the retention.
//
// [Store.Heartbeat] uses the names Options.Prefix{…}application:node for an hour and, after
// a suspected loss, Options.Prefix{…}application:loss for 31 days. Between the braces is the
// word "heartbeat" or, in a cluster, a number; there is no colon, unlike in a record's name.
// Each group of metadata is a hash whose name is Options.Prefix, "metadata:" and a digest.
//
// # Compact records
//
// With [Options].Compact, a complete writes a digest alongside the full record described above: the first 96 bits of
// the SHA-256 of the record's name, with the expiry in whole seconds and the fingerprint. The full record then expires
// after 30 seconds, and Scan no longer returns the key. A retention of at most 30 seconds, or of more than 10 years,
// gets a full record only.
//
// Digests are fields of hashes, called buckets, in the slot of their record. A bucket's name is Options.Prefix,
// "done:", a hash tag for that slot, and the bucket's number. There are 16384 buckets, doubled until Options.Compact
// gives each at most 48 digests. A claim adds HMGET to its pipeline, and a complete adds HSETNX. Four times per
// retention period, a complete runs a script instead, which removes the bucket's expired digests and sets the bucket's
// expiry. An expiry is computed from the server's clock, which the Store reads every 10 seconds and advances by its own
// clock in between.
//
// A key takes 26 to 30 bytes once there are 400,000 keys, and 9 more with a fingerprint; 100,000 keys take 5 MB. Each
// key completed in the last 30 seconds takes another 200 bytes. With more than ten times as many keys as
// Options.Compact, buckets can exceed hash-max-listpack-entries; a key then takes about 75 bytes. Keep that setting at
// 128 or more.
//
// Use a database without many other expiring keys. Redis finds expired keys by sampling, so among millions of others
// the 30-second records are freed late. This also happens while you turn compact records on. Over
// maxmemory, no write removes expired digests, and memory is freed only when whole buckets expire, so raise maxmemory.
//
// A new key is compared with about 48 digests, so it is mistaken for a done key with a probability of 48 in 2^96.
//
// The marker is a Redis key named Options.Prefix followed by "compact". It lists each bucket count that is in use, for
// as long as there may be digests with that count. Every Store reads it after a claim, caches it for 10 seconds, and
// looks for digests with each listed count. A cluster has a marker for every 64 slots, with ":{number}" after the name.
// So Stores with and without the option, or with different values, can share records. About once a minute, a Store on a
// single server also writes a cluster's markers, and vice versa, so the data can be copied into or out of a cluster. If
// the marker is evicted or deleted, Stores with a different setting miss the digests until a complete writes it again.
//
// If Redis rejects a digest write, the complete writes a full record for the whole retention. If the process exits
// between the two writes, the key is done for only 30 seconds, but its message has not been acknowledged yet. A
// complete that is repeated after 30 seconds returns CompletedByOther, because a digest has no owner ID.
//
// A claim on a key that has only its digest is granted, and dropped again before Claim returns Done. If the process
// or the server fails in between, the claim stays until the next duplicate after its lease. The key counts as done
// while the digest lives, and afterwards as retrying until the attempt retention ends.
//
// If a bucket is evicted or deleted between a claim and its complete, HSETNX creates it without an expiry. The next
// complete in that bucket sets one.
//
// # Scans
//
// A scan reads every key name in the database, because Redis has no list of records. A million names take about a
// second of server time, so scan sparingly, or keep the records in a dedicated database or server. Pages may be short
// or empty.
//
// A cluster is read slot by slot, with one short script for each of the 16384 slots. A slot with more than 100,000
// names fails the scan with a NotRetryable error.
//
// A scan misses no record that the servers have kept, even if they restart, fail
// over or move slots between two pages. A single server must report its run_id for
// this. On a cluster no record appears twice. Elsewhere a few may appear again when the
// server's table of names shrinks between two pages, and all of the earlier pages do
// after a restart or a failover. To count records, count their keys.
//
// # Servers without INFO
//
// Set [Options].NoInfo for a server or proxy that rejects INFO. Claims, leases and records work as before, but:
//
//   - Check cannot see maxmemory-policy, appendonly, the version, or that the server belongs
//     to a cluster.
//   - Heartbeats do not report evicted keys. They report a restart or failover only if a heartbeat was lost, or if a
//     cluster's master has changed its address. Records that were written after the last heartbeat can be lost
//     unnoticed.
//   - A scan of a single server can miss records if the server restarts or fails over meanwhile.
//
// Kvrocks supports INFO and never evicts, but reports no run_id: the limits on restarts apply to it, too.
// twemproxy does not work, because it closes the connection on HELLO, which go-redis v9 always sends.
//
// # Java compatibility
//
// [NewJavaCompatible] creates a Store that shares its records with the Java library RocketMQDedupListener. Java and Go
// consumers can then share a topic, and each skips what the other has processed. Give both the same application name
// and the same key; Java's default key is key.MessageID. Run the Java library with UTF-8 as the default charset and
// with its bundled string serializers.
//
// A record has two Redis keys. The Java library uses only the main key. Its name is
//
//	MSGDEDUP:<application>:<topic>:<tag>:<id>
//	MSGDEDUP:<application>:<topic>:<id>        without a tag
//
// with nothing escaped, hashed or truncated. Both sides find the same record only if the
// key is UTF-8. The value is CONSUMING during the lease and while the key is dead,
// or CONSUMED for the retention, rounded up to whole seconds. The second key, the companion,
// has a value as described above. It is in the same slot of a cluster, and is called
//
//	{<main>}:o            when no } is in the main key's name
//	{<tag>}:o:<main>      when the main key has its own hash tag
//	{<number>}:o:<main>   otherwise; the number is the smallest that hashes to the slot
//
// The companion of a done record expires after ten minutes at the latest. To run a
// key again, call Forget or delete both Redis keys.
//
// These records can be read and forgotten by key, but not listed, because a name does
// not show where the tag ends and the ID starts. Scan returns a NotRetryable error that
// wraps [errors.ErrUnsupported], so package reconcile does not work with them.
//
// Heartbeat and metadata keys start with "dedup-monitor:" instead of the prefix. While a
// cluster moves a slot, calls on its records may fail; retry them.
//
// Between Go consumers the contract of package store holds, except that names are not escaped: the tag a with the ID
// b:c, and no tag with the ID a:b:c, share one record (rules 8 and 10). Shared records have no fingerprint (rule 12).
//
// A Java consumer's claim is Busy until it expires; only a Complete changes it.
//
// Steps are saved in the companion key. A Java consumer does not see them, and runs its whole callback. If it fails or
// crashes, the next Go consumer continues with the saved steps and the next attempt number.
//
// The Java library breaks some rules:
//
//   - It deletes and overwrites records of other owners (rules 5 and 6). If it
//     deletes a Go consumer's claim, other Go consumers still respect that, and Java
//     consumers do again after the next renewal. If it deletes a done record, Go
//     consumers remember it for ten more minutes. If it completes a key that is done
//     already, its retention replaces ours, even by a shorter one.
//   - It claims with two commands. If the record expires between them, it runs the
//     message without a claim (rule 1).
//   - It records no failures and no crashes. Only attempts of Go consumers are
//     counted, and after a Java consumer's crash no Verifier is called.
//   - It does not recognize dead records: it retries their messages until they reach the
//     dead-letter queue. It also runs messages whose record has an unknown value,
//     which is Corrupt for Go consumers.
//   - It stores no durations (rule 7). If one of its records has lost its expiry, we
//     set its default, a minute or a day.
//   - When it completes a key, the steps stay until the companion expires (rule 11). If its done
//     record expires first, the next message with that key continues with those steps. To prevent
//     this, make Java's retention at least as long as the AttemptRetention of Go consumers.
//
// Keep the lease (30 seconds by default) shorter than a Java consumer's one-minute claim, because claims are
// distinguished by their expiry. With a longer lease, a Java consumer can delete a Go consumer's claim and create its
// own. If both claims expire within 10 ms of each other, the Java claim is mistaken for the Go claim.
//
// The Redis user needs different permissions:
//
//	ACL SETUSER dedup on >password ~MSGDEDUP:* ~{*}:o ~{*}:o:MSGDEDUP:* ~dedup-monitor:* resetchannels \
//	-@all +select +eval +evalsha +get +set +del +pttl +pexpire +pexpireat +time +info +hset +hgetall +hrandfield +hdel
package redisstore
