package rmq

import (
	"context"
	"errors"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// Simulation is the state of a batch that package listenertest delivers. It lets the same test consumer serve both
// listeners. In a simulation, the orderly listener skips its delays and publishes no dead letters.
type Simulation struct {
	Queue   primitive.MessageQueue // differs for each batch, because a test may deliver several concurrently
	Orderly bool                   // set by the orderly listener when it receives the batch
	Dead    bool                   // set by the orderly listener when a message is dead-lettered
	Paused  bool                   // set by the concurrent listener when a message would wait for its paused topic
}

// CrashStore is implemented by the store that listenertest.TestCrashes gives to a listener.
type CrashStore interface{ SimulatesCrashes() }

// ErrTxInCrashTest is the result of a transaction handler on a [CrashStore].
var ErrTxInCrashTest = errors.New("TestCrashes cannot run a transaction handler, whose writes a crash cannot " +
	"repeat: deliver a message twice with listenertest.Consumer on a SQLite store instead; effects outside the " +
	"transaction belong in a plain handler with steps")

type simulationKey struct{}

// WithSimulation returns a context for the callback that receives the batch.
func WithSimulation(ctx context.Context, s *Simulation) context.Context {
	return context.WithValue(ctx, simulationKey{}, s)
}

// SimulationOf returns the simulation stored in a callback's context, or nil for a real consumer.
func SimulationOf(ctx context.Context) *Simulation {
	s, _ := ctx.Value(simulationKey{}).(*Simulation)
	return s
}
