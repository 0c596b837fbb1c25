package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/parallel"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

type offsets = map[string]map[int32]kgo.Offset

// initOffsets sets the start offset of each newly assigned partition that has no committed offset. After an error
// the client joins the group again.
func (s *session) initOffsets(ctx context.Context, assigned offsets) (offsets, error) {
	if len(assigned) > 0 {
		if err := s.initTopics(ctx, assigned); err != nil {
			return nil, cmp.Or(ctx.Err(), err)
		}
	}
	s.readiness.joined()
	return assigned, nil
}

func (s *session) initTopics(ctx context.Context, assigned offsets) error {
	topics := slices.Collect(maps.Keys(assigned))
	cluster, err := s.verify(ctx, topics...)
	if err != nil {
		return err
	}
	err = parallel.Each(len(topics), func(i int) error {
		topic := topics[i]
		if slices.Contains(slices.Collect(maps.Values(assigned[topic])), kgo.NewOffset().AtStart()) {
			if err := s.commitFirstOffsets(ctx, cluster, topic, assigned[topic]); err != nil {
				return err
			}
		}
		s.history.save(ctx, cluster, topic, s.id(topic))
		return nil
	})
	if err != nil {
		return err
	}
	committed, err := fetchOffsets(ctx, s.admin, s.group)
	if err != nil {
		return err
	}
	return parallel.Each(len(topics), func(i int) error {
		topic := topics[i]
		s.history.savePartitions(ctx, cluster, topic, s.id(topic), firstWithoutOffset(committed[topic]))
		if id, _ := s.topicID(topic); s.resume != nil {
			for p := range assigned[topic] {
				s.resume(topicPartition{topic, p}, id, committed[topic][p])
			}
		}
		return nil
	})
}

// firstWithoutOffset returns the lowest partition number that has no committed offset.
func firstWithoutOffset(committed map[int32]kadm.Offset) int {
	for p := 0; ; p++ {
		if _, found := committed[int32(p)]; !found {
			return p
		}
	}
}

// commitFirstOffsets fills in and commits the offsets that are missing. If the group has none for the topic,
// one commit covers all its partitions, so a partition without an offset was added after that, or has lost it.
//
// The order of the reads matters if two members start concurrently. The committed offsets are read last, so this member
// either sees the other's commit, or has read end offsets from before it and so skips no newer records.
func (s *session) commitFirstOffsets(ctx context.Context, cluster, topic string, assigned map[int32]kgo.Offset) error {
	before, errHistory := s.history.load(ctx, cluster, topic)
	known := s.history.loadPartitions(ctx, cluster, topic, s.id(topic))
	oldest, errOldest := s.admin.ListStartOffsets(ctx, topic)
	ends, errEnds := s.admin.ListCommittedOffsets(ctx, topic) // these end offsets stop before any open transaction
	committed, errCommitted := fetchOffsets(ctx, s.admin, s.group)
	if err := cmp.Or(errOldest, oldest.Error(), errEnds, ends.Error(), errCommitted); err != nil {
		return err
	}
	noOffsets := len(committed[topic]) == 0
	mayBeFirst := s.fromEnd && topic != s.retryTopic
	starts := oldest[topic]
	switch {
	case !noOffsets || !mayBeFirst:
	case errHistory != nil:
		return errHistory
	case before == topicUnknown:
		starts = ends[topic]
	case before == s.id(topic):
		err := fmt.Errorf("the offsets of %s for %s have expired or were deleted: reset them with %s",
			s.group, topic, resetCommand(s.group, topic))
		s.end(err)
		return err
	}
	recreated := noOffsets && !slices.Contains([]string{topicUnknown, topicAwaited, s.id(topic)}, before)
	lost := noOffsets && before == s.id(topic)
	var commits []*kgo.Record
	var resets []status.Reset
	byPartition := map[string]int64{}
	for p, start := range starts {
		at := start.Offset
		own := assigned[p] == kgo.NewOffset().AtStart()
		if c, ok := committed[topic][p]; ok {
			at = c.At
		} else if noOffsets || own {
			commits = append(commits, recordBefore(topicPartition{topic, p}, at))
			switch end := ends[topic][p].Offset; {
			case recreated:
				resets = append(resets, newReset(topicPartition{topic, p}, s.previous[topic][p].Offset, at, status.Recreated))
			case (lost || int(p) < known) && end > 0:
				resets = append(resets, newReset(topicPartition{topic, p}, end, at, status.Lost))
			case !noOffsets && at > 0:
				resets = append(resets, newReset(topicPartition{topic, p}, 0, at, status.Trimmed))
			}
		}
		byPartition[strconv.Itoa(int(p))] = at
		if own {
			assigned[p] = kgo.NewOffset().At(at)
		}
	}
	// A rebalance must not interrupt the commit, or the resets would not be reported.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTime)
	defer cancel()
	if err := s.client.CommitRecords(ctx, commits...); err != nil {
		return err
	}
	if noOffsets && !recreated && !lost && topic != s.retryTopic {
		s.readiness.SaveFirstOffsets(ctx, topic, byPartition)
	}
	for _, r := range resets {
		s.readiness.Reset(ctx, r)
	}
	return nil
}

// resetCommand says how to set a group's missing offsets. It names the topic, because a reset of the retry topic would
// skip or repeat retries.
func resetCommand(group, topic string) string {
	return fmt.Sprintf("kafka-consumer-groups.sh --bootstrap-server BROKER --group %s --reset-offsets --execute "+
		"--topic %s --to-datetime TIME, where TIME is in UTC and just before the oldest unfinished message's timestamp, "+
		"such as 2026-03-14T03:00:00.000", printable.ShellWord(group), topic)
}

// handleErrors resets out-of-range offsets and reports other fetch errors. Call it only after the records of the
// same poll were queued or processed.
func (s *session) handleErrors(ctx context.Context, failed []kgo.FetchError) {
	for _, f := range failed {
		at := topicPartition{f.Topic, f.Partition}
		err := f.Err
		if errors.Is(err, kerr.OffsetOutOfRange) {
			err = s.reset(ctx, at) // if the reset fails, the client reports the offset again
		}
		loss, truncated := errors.AsType[*kgo.ErrDataLoss](err)
		switch {
		case truncated: // the client has found where the new leader's log differs, and continues from there
			s.readiness.Reset(ctx, newReset(at, loss.ConsumedTo, loss.ResetTo, status.Truncated))
		case err == nil, ctx.Err() != nil:
		case errors.Is(err, kgo.ErrClientClosed): // the context of kgo.WithContext has ended
			s.end(err)
		case f.Topic == "", errors.Is(err, kerr.UnknownTopicID): // These errors are reported elsewhere.
		case kerr.IsRetriable(f.Err) && !errors.Is(f.Err, kerr.CorruptMessage): // For example, the leader has changed.
		default:
			s.readiness.fetchFailed(f.Topic, err)
		}
	}
}

// reset moves an out-of-range offset to the nearest end of its partition, and reports that in the log and metrics.
func (s *session) reset(ctx context.Context, at topicPartition) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	all, errPositions := positions(ctx, s.admin, s.group, at.topic)
	_, errTopic := s.verify(ctx, at.topic)
	position, ok := all[at]
	if !ok || errTopic != nil {
		return cmp.Or(errPositions, errTopic)
	}
	if polled, ok := s.client.UncommittedOffsets()[at.topic][at.partition]; ok {
		position.Offset = polled.Offset
	}
	r, out := position.OutOfRange()
	if !out {
		return nil
	}
	to := r.To
	if r.Cause == status.Truncated && s.rewind != nil {
		to = s.rewind(at, to)
	}
	s.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{at.topic: {at.partition: {Epoch: -1, Offset: to}}})
	err := s.client.CommitRecords(ctx, recordBefore(at, to))
	s.readiness.Reset(ctx, r)
	return err
}

// positions returns a group's committed offset and the offset range of each partition of the topics. It omits
// partitions without a committed offset, and partitions for which Kafka returned an error.
func positions(
	ctx context.Context, admin *kadm.Client, group string, topics ...string,
) (map[topicPartition]health.Position, error) {
	committed, errCommitted := fetchOffsets(ctx, admin, group)
	starts, errStarts := admin.ListStartOffsets(ctx, topics...)
	ends, errEnds := admin.ListEndOffsets(ctx, topics...)
	all := map[topicPartition]health.Position{}
	committed.Each(func(c kadm.Offset) {
		start, hasStart := starts.Lookup(c.Topic, c.Partition)
		end, hasEnd := ends.Lookup(c.Topic, c.Partition)
		if hasStart && hasEnd && start.Err == nil && end.Err == nil {
			all[topicPartition{c.Topic, c.Partition}] = health.Position{
				Topic: c.Topic, Queue: strconv.Itoa(int(c.Partition)),
				Offset: c.At, Oldest: start.Offset, End: end.Offset,
			}
		}
	})
	return all, cmp.Or(errCommitted, errStarts, errEnds, starts.Error(), ends.Error())
}

func fetchOffsets(ctx context.Context, admin *kadm.Client, group string) (kadm.Offsets, error) {
	found, err := admin.FetchOffsets(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	err = cmp.Or(err, found.Error())
	found.KeepFunc(func(o kadm.OffsetResponse) bool { return o.At >= 0 })
	return found.Offsets(), err
}

// recordBefore returns a dummy record at offset-1. Passing it to CommitRecords makes the group resume at offset.
func recordBefore(at topicPartition, offset int64) *kgo.Record {
	return &kgo.Record{Topic: at.topic, Partition: at.partition, Offset: offset - 1, LeaderEpoch: -1}
}

func newReset(at topicPartition, from, to int64, cause status.ResetCause) status.Reset {
	return status.Reset{Topic: at.topic, Queue: strconv.Itoa(int(at.partition)), From: from, To: to, Cause: cause}
}
