// Package store defines what a store of deduplication records must do. Use this
// when you write a store of your own or call one directly; a consumer only passes a
// store to a constructor.
//
// Start with [Store]: its methods move one record per [Key] through its life.
//
//	absent ──claim──▶ CONSUMING ──complete──▶ CONSUMED (until keep ends)
//	                   │  ▲  └──park──▶ PARKED (for one message, until keep ends)
//	      lease over,  │  │
//	      or released  ▼  │ claim: attempt + 1
//	                  LAPSED
//
// The store remembers a lapsed record for its horizon. This counts the attempts, and
// those released after a run: a claim that expired may have run or not.
// After the horizon, or after the keep of a done record, the record counts as
// absent, whether or not the store has removed it.
//
// # Contract
//
// A store promises the following. The public suite in package storetest tests
// every rule, and shows for each test a wrong store that fails it.
//
//  1. When several callers claim a free or lapsed key at once, exactly one gets
//     Claimed. Taking over a lapsed key is one atomic step, too. A claim with
//     NoTakeOver does not take that step.
//  2. The caller chooses the token. Any call can be repeated with the same token
//     until that token is released. A claim that arrives after its token was
//     released gets [ErrNotOwner].
//  3. Busy reports the remaining lease by the store's own clock. Clocks of two
//     machines are never compared.
//  4. A done key answers Done until keep ends. Duplicates do not change its
//     expiry. A second complete can lengthen keep, never shorten it.
//  5. Only the token that owns the key now can release, renew or park it.
//  6. After a complete, no claim is granted until keep ends, whatever an earlier
//     owner does.
//  7. A claim stores its lease and horizon in the record, and later calls use the
//     stored ones. Every record has an expiry. One that has lost it gets a new one
//     from a later call; a claim that does this reports ExpiryRestored. Durations below
//     1 ms are refused.
//  8. Keys are compared byte for byte. Distinct keys never share a record.
//     Parts that are too long are hashed, never cut.
//  9. A call that fails or misses its deadline never answers Claimed or Done. It
//     returns within its deadline. Errors carry a [Class].
//  10. Two applications never see each other's records.
//
// A store does not promise that records survive when the server loses its data,
// or that callbacks never overlap: one that outlives its lease can.
package store
