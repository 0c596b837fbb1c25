// Package dedup is the engine that runs a callback once per key. Use this when
// you consume from anything but RocketMQ's push consumer; for that one, use
// package listener.
//
// Start with [New] and [Guard.Do]. The guard claims the key in a store, runs the
// callback and renews the claim meanwhile. After a success it records the key as done,
// after a failure it releases the key. A duplicate of finished work is skipped. A
// duplicate of running work is deferred: have it delivered again later.
//
// No message is lost, only one consumer processes a key at a time, and a finished key
// does not run again until Retention has passed. A callback that failed or crashed half way
// runs again from the start. A callback that ignores its cancelled context can overlap
// with the next run.
//
// DESIGN.md in this folder has the state diagram, the invariants and the file
// map.
package dedup
