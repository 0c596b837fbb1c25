// Package storetest tests a store against the contract of package store. Use this
// when you write a [store.Store]: a test of about ten lines is enough.
//
//	func TestContract(t *testing.T) {
//		storetest.Run(t, storetest.Harness{
//			New: func(t testing.TB) store.Store { return mystore.New(client) },
//		})
//	}
//
// Every case tests one thing that a store must do, and says what breaks for
// consumers otherwise. If your store or harness lacks what a case needs, the case is
// skipped by name. For each case there is a deliberately wrong store that fails it: run
// TestWrongStores of this package with -v to see them.
//
// The suite runs on one machine, and passing it proves nothing about failovers. Test in your driver that the clocks of
// clients are never compared, and what happens when the server restarts or fails over.
package storetest
