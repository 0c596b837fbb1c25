// Package filter remembers which keys have been seen, in a Bloom filter of about two bytes a key. Use this when
// you run transactions through layeredstore, most keys are new, and you want to save the read before each.
//
// Start with [NewManager]. A [Manager] learns from the store which keys are done, and makes a new filter when the
// old one is nearly full. [Plan] tells how much memory a filter takes. Package bitmapfilter needs less for
// numeric keys, and package redisfilter shares one filter among processes.
//
// A filter answers "new" or "perhaps seen", and never decides that a message is skipped. It learns the keys of
// other processes only after a while, so the store still has to refuse a second claim.
package filter
