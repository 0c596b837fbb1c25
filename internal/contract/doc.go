// Package contract extends package store for the library's own use. It has the calls for a single key, the reading of
// traits through wrappers, and the values that listeners, the engine and the stores pass to each other beside the
// methods of store.Store.
package contract
