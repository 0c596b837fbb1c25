// Package listenertest lets you test your handlers without a broker. It shows how a handler deals with duplicates, and
// what state it leaves behind when it crashes halfway through.
//
// Use a [Consumer] instead of the push consumer. It builds messages with every field
// that the broker and the client set, and calls the callback as the client does:
//
//	var c listenertest.Consumer
//	err := c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge))
//	m := c.Message(primitive.NewMessage("orders", body))
//	first := c.Deliver(m)                  // Acknowledged, SentBack, DeadLettered or NoResponse
//	again := c.Deliver(m)                  // as a rebalance does
//	later := c.Deliver(c.Retry(m, 0))      // as the retry topic does
//	batch := c.Deliver(m2, m1)             // in one batch, in the given order
//	race := c.DeliverConcurrently(m, m, m) // each in its own goroutine
//
// [TestCrashes] runs a handler through every crash point: before and after each effect,
// the process dies or panics, or loses its lease or a reply. After each [Fault] the message
// is redelivered until it is finished, and then your test checks the effects.
//
// Mark effects with [Run.Effect] in the fakes that your handler calls, such as a payment
// service, so that the handler needs no changes. For a transaction, mark the commit. Give the listener a logger that
// discards its output, because runs with faults are noisy.
//
// Choose the faults that your handler must survive. A handler that fails halfway runs again, so
// without steps or a transaction its effects must be safe to repeat, like a payment with an
// idempotency key.
//
// If the handler has steps, faults are also injected at each write that a step performs. The report then shows that the
// effect of a [dedup.Step] can repeat until it is saved, and that a [dedup.StepOnce] can produce a dead letter.
// [dedup.StepTx] needs a database in [Run].Records; count its rows in your test.
//
// # With the orderly listener
//
// The same Consumer works. A failed batch is [Suspended]: deliver the same messages again, without
// [Consumer.Retry] and without waiting. Each batch counts as a separate queue, so order is preserved only within a
// batch.
//
// # With a paused topic
//
// A real listener keeps the messages until their topic resumes, and they use up no retry. Deliver returns [Suspended]
// immediately instead, also after a failed probe. Deliver the same messages again, without [Consumer.Retry].
//
// # With testing/synctest
//
// Everything works inside a bubble, with memstore or any other store that does not use the network.
// Create the store, the listener and the Consumer inside the bubble. Sleeping takes no real time there, so you can wait
// out a retry delay: look up the [Response]'s delay level in [listener.DefaultDelayLevels]. Use the [Canceled] fault
// only in a bubble, because it waits for a third of the lease.
//
// # Limitations
//
// Nothing is delivered automatically, whether after a rebalance or from the retry topic; the test delivers every
// message. Selectors are ignored. A crash stops only the handler's goroutine, using [runtime.Goexit]. Unlike in a
// killed process, its deferred functions run, but any effects marked in them are skipped. Each run injects one fault.
package listenertest
