package kafkalistener

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// optionCheck finds the user's client options that would be ignored, or would lose or block records.
type optionCheck struct {
	user   []kgo.Opt
	client *kgo.Client // Only a client can read options. This one never connects.
	errs   []error
}

// checkOptions returns an error that lists the client options which the member cannot work with. It also reports
// whether the options make a new group skip the records that a topic already has.
func (m *member) checkOptions(user []kgo.Opt) (fromEnd bool, _ error) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	ours := append(largeRecords(), kgo.ConsumerGroup(m.group), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if !slices.ContainsFunc(user, isTransactionalID) {
		ours = append(ours, kgo.DisableIdempotentWrite())
	}
	client, err := kgo.NewClient(slices.Concat(clientDefaults(m.log), ours, user, []kgo.Opt{kgo.WithContext(ended)})...)
	if err != nil {
		return false, err
	}
	defer client.Close()
	c := &optionCheck{user: user, client: client}
	c.checkMember(m)
	c.checkOffsets()
	if m.transactionalID == "" {
		c.checkListener()
	} else {
		c.want("AutoCommitMarks", false, "the transaction commits the offsets")
		c.want("BlockRebalanceOnPoll", false, "a rebalance must be able to abort the transaction")
	}
	return client.OptValue(kgo.ConsumeStartOffset) == kgo.NewOffset().AtEnd(), errors.Join(c.errs...)
}

func (c *optionCheck) checkMember(m *member) {
	const subscribe = "name each topic in Subscribe or Transform.Topics"
	topics, _ := c.client.OptValue(kgo.ConsumeTopics).([]string)
	unknown := func(topic string) bool { return !slices.Contains(m.topics, topic) }
	c.refuseIf(slices.ContainsFunc(topics, unknown), "ConsumeTopics", subscribe)
	c.want("ConsumeRegex", false, subscribe)
	c.want("ConsumerGroup", m.group, "the group is "+m.group)
	c.want("FetchIsolationLevel", int8(1), "only committed records run")
	c.want("KeepControlRecords", false, "transaction markers never run")
	c.want("GreedyAutoCommit", false, "it commits unfinished records")
	c.want("ManualFlushing", false, "no record would be sent")
	c.want("RequiredAcks", kgo.AllISRAcks(), "a sent record must be replicated before its original is committed")
	id := c.client.OptValue(kgo.TransactionalID)
	c.refuseIf(id != "" && id != m.transactionalID, "TransactionalID", "only Transform.ID sets it")
	c.refuseCallback("OnPartitionsAssigned", kgo.OnPartitionsAssigned(nil))
}

func (c *optionCheck) checkOffsets() {
	const remedy = "set other offsets with kafka-consumer-groups.sh --reset-offsets"
	start := c.client.OptValue(kgo.ConsumeStartOffset)
	c.refuseIf(start != kgo.NewOffset().AtStart() && start != kgo.NewOffset().AtEnd(),
		"ConsumeStartOffset and kgo.ConsumeResetOffset", "they must be AtStart or AtEnd: "+remedy)
	clientDefault := kgo.RewindOffset(time.Minute)
	allowed := []any{start, kgo.NewOffset().AtStart(), clientDefault}
	c.refuseIf(!slices.Contains(allowed, c.client.OptValue(kgo.ConsumeResetOffset)), "ConsumeResetOffset",
		"an offset that is out of range moves to the nearest end of its partition")
	adjust := reflect.ValueOf(c.client.OptValue(kgo.AdjustFetchOffsetsFn))
	c.refuseIf(!adjust.IsNil(), "AdjustFetchOffsetsFn", remedy)
}

func (c *optionCheck) checkListener() {
	const anySize = "a retry or a dead letter may be as large as any record"
	c.want("ProducerBatchMaxBytes", int32(maxRecordBytes), anySize)
	c.want("MaxBufferedBytes", int64(0), anySize)
	c.want("DefaultProduceTopicAlways", false, "set Options.RetryTopic and DeadLetterTopic")
	c.want("DisableAutoCommit", false, "the listener commits only finished records")
	pools, _ := c.client.OptValue(kgo.WithPools).([]kgo.Pool)
	c.refuseIf(len(pools) > 0, "WithPools", "handlers get copies, which cannot be recycled")
	c.refuseCallback("OnPartitionsRevoked", kgo.OnPartitionsRevoked(nil))
	c.refuseCallback("OnPartitionsLost", kgo.OnPartitionsLost(nil))
}

// want refuses an option unless the client has that value for it.
func (c *optionCheck) want(option string, value any, why string) {
	c.refuseIf(c.client.OptValue(option) != value, option, why)
}

// refuseCallback refuses a rebalance callback of the user, because such a callback often commits all polled records.
// unset is the option that sets the callback to nil. The client does not show whether the user has set one, so we look
// for an option that is invalid alone (it needs a group) and valid when followed by unset.
func (c *optionCheck) refuseCallback(option string, unset kgo.Opt) {
	sets := func(o kgo.Opt) bool { return kgo.ValidateOpts(o) != nil && kgo.ValidateOpts(o, unset) == nil }
	c.refuseIf(slices.ContainsFunc(c.user, sets), option, "Run handles rebalances; to do that yourself, use anylistener")
}

func (c *optionCheck) refuseIf(refused bool, option, why string) {
	if refused {
		c.errs = append(c.errs, fmt.Errorf("remove kgo.%s: %s", option, why))
	}
}

// isTransactionalID reports whether o is kgo.TransactionalID, the only option that needs an idempotent producer.
func isTransactionalID(o kgo.Opt) bool {
	return kgo.ValidateOpts(o) == nil && kgo.ValidateOpts(o, kgo.DisableIdempotentWrite()) != nil
}
