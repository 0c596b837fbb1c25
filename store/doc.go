// Package store defines the interface and contract for stores of deduplication records. You need it only to write your
// own store or to call one directly; a consumer just passes a store to a constructor.
//
// Start with [Store]: its methods manage the lifecycle of one record per [Key].
//
//	absent ──claim──▶ running ──complete──▶ done (until the retention ends)
//	                   │  ▲  └──dead letter──▶ dead (for one message, until the retention ends)
//	    lease expired, │  │
//	      or released  ▼  │ claim: attempt + 1
//	                 retrying
//
// The store retains a retrying record for its AttemptRetention. The record counts both attempts and runs. A run is an
// attempt that was released after its handler had started. The handler of an expired claim may or may not have run.
// After the AttemptRetention, or the Retention of a done or dead record, the record counts as absent, whether or not
// the store has removed it.
//
// # Optional interfaces
//
// These are the only optional interfaces that the library checks for. [As] finds them through wrappers.
//
//   - [Transactor] commits a record or a step together with the handler's changes.
//   - [Sweeper] deletes expired records, if the server does not do so itself.
//   - [Layered] reads and clears a cache in front of the database.
//   - [Gauger] provides values for metrics.
//   - [Wrapper] forwards calls to another store.
//
// A wrapper embeds [Store] and adds Unwrap, as the example of [As] shows. For transaction handlers it must also embed
// or implement [Transactor].
//
// # Contract
//
// A store guarantees the following. The public suite in package storetest tests every rule, and each test comes with a
// faulty store that fails it.
//
//  1. When several callers claim a free or retrying key concurrently, exactly one gets
//     Claimed. Taking over an expired claim is one atomic step, too. A claim with NoTakeOver never takes over. While
//     another call or a sweep is writing the key's record, all callers may get Busy, with a short estimate as
//     LeaseLeft.
//  2. The caller chooses the owner ID. Any call can be repeated with the same ID
//     until its claim is released. A claim that arrives after the release of its
//     owner ID gets [ErrNotOwner]. A record remembers only its latest owner, so once another
//     owner has claimed the key, a delayed claim of an earlier owner can be granted again.
//  3. Busy reports the remaining lease by the store's own clock. Clocks on different machines are never compared.
//  4. A done key returns Done until its retention ends. Duplicates do not change its
//     expiry. A second complete can extend the retention but never shorten it.
//  5. Only the current owner can release, renew or dead-letter a claim.
//  6. After a complete, no claim is granted until the retention ends, whatever an earlier
//     owner does.
//  7. A claim stores its Lease and AttemptRetention in the record, and later calls use the
//     stored ones. Every record has an expiry. If the expiry is removed, a later call sets a new one, and a claim that
//     does so reports ExpiryRestored. Durations below 1 ms are rejected.
//  8. Keys are compared byte for byte. Distinct keys never share a record, unless Redis shares it with Java.
//     Parts that are too long are hashed, never truncated.
//  9. A call that fails or misses its deadline never returns Claimed or Done. It
//     returns within its deadline. Errors carry an [ErrorClass].
//  10. Two applications never see each other's records.
//  11. Saved [Steps] survive renewals, releases, takeovers and dead letters. They are deleted when the key is
//     completed or forgotten, and when its record expires. A claim on a record with steps raises its
//     AttemptRetention to the record's remaining retention, so that the steps do not expire sooner. The remaining
//     retention does not include any time that is left of the previous lease.
//  12. A done record keeps its [Fingerprint]. Every result that reports the key as done includes the fingerprint.
//
// Records are not guaranteed to survive if the server loses its data. Handlers for one key can also overlap, if the
// first handler outlives its lease.
package store
