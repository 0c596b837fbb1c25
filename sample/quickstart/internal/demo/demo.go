package demo

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrWrong reports that an order was lost or charged twice in the run with deduplication.
var ErrWrong = errors.New("with dedup an order was lost or charged twice")

// Run runs the simulation without deduplication and then with it. It writes progress lines to progress and the
// report to out. The error wraps [ErrWrong] if the second run lost or repeated a charge. Silence the RocketMQ
// client with listener.LogTo first, because it logs every connection that the demo cuts.
func Run(ctx context.Context, s Settings, records store.Store, out, progress io.Writer) error {
	if err := s.Validate(); err != nil {
		return err
	}
	name := "quickstart-" + store.NewOwner().String()[:12]
	b, err := openBroker(s)
	if err != nil {
		return err
	}
	defer b.close()
	var r Report
	fmt.Fprintln(progress, "without dedup")
	if r.Without, err = newSimulation(s, b, name+"-without", nil, progress).run(ctx); err != nil {
		return fmt.Errorf("without dedup: %w", err)
	}
	fmt.Fprintln(progress, "with dedup")
	if r.With, err = newSimulation(s, b, name+"-with", records, progress).run(ctx); err != nil {
		return fmt.Errorf("with dedup: %w", err)
	}
	if err := r.write(out, s.JSON); err != nil {
		return err
	}
	return r.check()
}
