package kafkalistener

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// balancers returns the partition assignment strategies that a member supports. A group uses one that all its
// members support: cooperative-sticky if all use this library, and usually range or round-robin if some use
// Sarama, kafka-go or librdkafka.
func balancers() []kgo.GroupBalancer {
	return []kgo.GroupBalancer{kgo.CooperativeStickyBalancer(), kgo.RangeBalancer(), kgo.RoundRobinBalancer()}
}

// clientDefaults returns the client options that the user may override.
func clientDefaults(log *slog.Logger) []kgo.Opt {
	return []kgo.Opt{
		kgo.WithLogger(clientLog{log}),
		kgo.Balancers(balancers()...),
		kgo.MetadataMaxAge(15 * time.Second),     // the client finds new partitions in the metadata
		kgo.MetadataMinAge(time.Second),          // a send to a deleted topic fails after several refreshes
		kgo.FetchMaxWait(500 * time.Millisecond), // a resumed partition waits for the fetch in flight
	}
}

// options returns the Kafka client's options: our defaults, then the user's, then those that the user must
// not override. A client with these options joins the group only when topics are added to it.
func (m *member) options(user []kgo.Opt) []kgo.Opt {
	return slices.Concat(clientDefaults(m.log), m.defaults, user, []kgo.Opt{
		kgo.ConsumerGroup(m.group), kgo.ConsumeTopics(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		// Transaction markers are read, too, so that the committed offset moves past them. Otherwise it would be
		// out of range once retention deletes them, and a loss of records would be reported.
		kgo.KeepControlRecords(),
		kgo.KeepRetryableFetchErrors(), // Otherwise the client retries a corrupt batch silently and forever.
	})
}

// clientContext returns the kgo.WithContext in o, or context.Background. Options can be read only through a client, so
// it creates a temporary one, which never connects.
func clientContext(o []kgo.Opt) context.Context {
	client, err := kgo.NewClient(o...)
	if err != nil {
		return context.Background() // The real client reports the error.
	}
	defer client.Close()
	ctx, _ := client.OptValue(kgo.WithContext).(context.Context)
	return cmp.Or(ctx, context.Background())
}

// maxRecordBytes is the size of the largest batch that the client decompresses.
const maxRecordBytes = 1 << 30

// largeRecords raises the producer's size limits, so that any consumed record can be forwarded as a retry or dead
// letter. By default the client rejects records above 1 MB before compression.
func largeRecords() []kgo.Opt {
	return []kgo.Opt{
		kgo.BrokerMaxWriteBytes(maxRecordBytes), kgo.ProducerBatchMaxBytes(maxRecordBytes), kgo.MaxBufferedBytes(0),
	}
}

// producerOptions are the settings for sending retries, dead letters and replays.
func producerOptions() []kgo.Opt {
	return append(largeRecords(),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.GzipCompression()), // smaller than snappy, and every Kafka version supports it
		// The sequence numbers of an idempotent producer restart when a topic is purged from the client, and
		// Kafka could then drop a new record as a duplicate.
		kgo.DisableIdempotentWrite())
}

// clientLog writes the Kafka client's warnings and errors to the listener's logger.
type clientLog struct{ log *slog.Logger }

func (c clientLog) Level() kgo.LogLevel { return kgo.LogLevelWarn }

func (c clientLog) Log(level kgo.LogLevel, text string, pairs ...any) {
	if strings.HasPrefix(text, "received an OffsetCommitResponse after our group session has ended") {
		return // the client logs this false alarm at every first commit
	}
	to := slog.LevelWarn
	if level == kgo.LogLevelError {
		to = slog.LevelError
	}
	c.log.Log(context.Background(), to, "kafka: "+text, pairs...)
}
