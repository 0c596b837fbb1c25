package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitTime is the timeout for committing offsets, and for flushing the write-back queue at shutdown.
const commitTime = 10 * time.Second

// commit commits the offsets, and then saves the finished ranges of the released partitions. The ranges have a request
// of their own, so that a broker which rejects them still gets the offsets.
func (r *run) commit(client *kgo.Client, released []*partition) {
	ctx, cancel := context.WithTimeout(context.Background(), commitTime)
	defer cancel()
	if err := client.CommitMarkedOffsets(ctx); err != nil {
		r.consumer.Log.Warn("dedup: offsets could not be committed: finished records will be redelivered and skipped",
			"consumerGroup", r.group, "error", err)
		if topicIsGone := errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition); !topicIsGone {
			return
		}
	}
	committed := client.CommittedOffsets()
	var commits []rangeCommit
	for _, p := range released {
		offset, known := committed[p.topic][p.partition]
		ranges, first := r.scheduler.finishedIn(p)
		if !known { // The group has not finished a record of this partition since its first start.
			offset = first
		}
		if len(ranges) > 0 && offset.Offset >= 0 {
			commits = append(commits, rangeCommit{p, offset, ranges})
		}
	}
	if err := saveRanges(ctx, client, commits); err != nil {
		r.consumer.Log.Warn("dedup: some finished records could not be saved with the offsets: they will be "+
			"redelivered, and will run again if the group is down for longer than the retention",
			"consumerGroup", r.group, "error", err)
	}
}

// rangeCommit is a partition's committed offset, and the finished records after it.
type rangeCommit struct {
	*partition
	offset kgo.EpochOffset
	ranges finishedRanges
}

// saveRanges commits offsets again, with as many ranges as the broker accepts. It returns nil if it has saved all.
func saveRanges(ctx context.Context, client *kgo.Client, commits []rangeCommit) error {
	var errOmitted error
	for limit := maxMetadata; ; {
		offsets := map[string]map[int32]kgo.EpochOffset{}
		metadata := map[topicPartition]string{}
		longest := 0
		for _, c := range commits {
			text, complete := c.ranges.encodeWithin(limit, c.owner, c.offset.Offset)
			if !complete {
				errOmitted = kerr.OffsetMetadataTooLarge
			}
			if text == "" {
				continue
			}
			if offsets[c.topic] == nil {
				offsets[c.topic] = map[int32]kgo.EpochOffset{}
			}
			offsets[c.topic][c.partition.partition] = c.offset
			metadata[c.topicPartition] = text
			longest = max(longest, len(text))
		}
		err := commitWithMetadata(ctx, client, offsets, metadata)
		if !errors.Is(err, kerr.OffsetMetadataTooLarge) {
			return cmp.Or(err, errOmitted)
		}
		limit = longest * 3 / 4 // The broker has a lower limit, and does not say which.
	}
}

func commitWithMetadata(
	ctx context.Context, client *kgo.Client,
	offsets map[string]map[int32]kgo.EpochOffset, metadata map[topicPartition]string,
) (err error) {
	ctx = kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for _, topic := range request.Topics {
			for i, p := range topic.Partitions {
				topic.Partitions[i].Metadata = new(metadata[topicPartition{topic.Topic, p.Partition}])
			}
		}
		return nil
	})
	client.CommitOffsetsSync(ctx, offsets,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, errRequest error) {
			if errRequest != nil {
				err = errRequest
				return
			}
			for _, topic := range response.Topics {
				for _, p := range topic.Partitions {
					err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		})
	return err
}

// loadRanges reads from a commit's metadata which records of a newly assigned partition are already finished.
func (r *run) loadRanges(at topicPartition, topicID kadm.TopicID, committed kadm.Offset) {
	owner := rangesOwner(r.group, r.consumer.Rules.Options.Application, topicID, at.partition)
	r.scheduler.setFinished(at, owner, decodeRanges(committed.Metadata, owner, committed.At))
}

// mustRecheck reports whether a finished record is delivered again, so that the store decides whether it runs. That is
// safer for a transaction handler, whose commit a database failover may have lost, as long as its record cannot have
// expired. A timestamp far in the future says nothing about that.
func (r *run) mustRecheck(topic string, sent time.Time) bool {
	return r.usesTx && time.Since(sent).Abs() < r.consumer.TxRetention(topic)/2
}

func (s *scheduler) setFinished(at topicPartition, owner string, ranges finishedRanges) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.partitions[at]; p != nil {
		p.owner = owner
		p.finished = ranges
	}
}

// finishedIn returns the finished records of a partition that its offset has not passed, including those that were not
// fetched again yet. It also returns the position of the first unfinished record, or -1 if none was fetched.
func (s *scheduler) finishedIn(p *partition) (ranges finishedRanges, first kgo.EpochOffset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first.Offset = -1
	if p.owner == "" {
		return nil, first
	}
	if it := p.window.first(); it != nil {
		first = kgo.EpochOffset{Epoch: it.epoch, Offset: it.offset}
	}
	previous := &item{}
	for _, it := range p.window.items {
		if it.finished {
			r := offsetRange{first: it.offset, last: it.offset, epoch: it.epoch}
			// A range includes the gaps between its records, which are aborted transactions or compacted records.
			if previous.finished && previous.epoch == it.epoch && previous.offset < it.offset && it.epoch >= 0 {
				r.first = ranges[len(ranges)-1].first
			}
			ranges.add(r)
		}
		previous = it
	}
	for _, r := range p.finished {
		ranges.add(r)
	}
	return ranges, first
}
