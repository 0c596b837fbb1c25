package kafkalistener

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// optionCheck finds the user's client options that would be ignored, or would lose or block records.
type optionCheck struct {
	user   []kgo.Opt
	client *kgo.Client // Only a client can read options. This one never connects.
	errs   []error
}

// checkOptions returns an error that lists the unsupported client options. It also reports
// whether the options cause a new group to skip a topic's existing records.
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
	c.errs = append(c.errs, checkSASL(client))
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

// checkSASL rejects a mechanism that the first of our temporary clients would close for all others.
func checkSASL(client *kgo.Client) error {
	mechanisms, _ := client.OptValue(kgo.SASL).([]sasl.Mechanism)
	for _, m := range mechanisms {
		if _, closes := m.(sasl.ClosingMechanism); closes {
			return fmt.Errorf("the SASL mechanism %s is a sasl.ClosingMechanism, which several clients cannot share: "+
				"use AsMechanism instead of AsMechanismWithClose, and destroy the Kerberos client yourself", m.Name())
		}
	}
	return nil
}

func (c *optionCheck) checkMember(m *member) {
	const subscribe = "specify topics with Subscribe or Transform.Topics instead"
	topics, _ := c.client.OptValue(kgo.ConsumeTopics).([]string)
	unknown := func(topic string) bool { return !slices.Contains(m.topics, topic) }
	c.rejectIf(slices.ContainsFunc(topics, unknown), "ConsumeTopics", subscribe)
	c.want("ConsumeRegex", false, subscribe)
	c.want("ConsumerGroup", m.group, "the consumer group is already set to "+m.group)
	c.want("FetchIsolationLevel", int8(1), "only committed records are processed")
	c.want("KeepControlRecords", false, "transaction markers are never passed to handlers")
	c.want("GreedyAutoCommit", false, "it commits unfinished records")
	c.want("ManualFlushing", false, "no record would be sent")
	c.want("RequiredAcks", kgo.AllISRAcks(), "a sent record must be replicated before its original is committed")
	id := c.client.OptValue(kgo.TransactionalID)
	c.rejectIf(id != "" && id != m.transactionalID, "TransactionalID", "it can only be set through Transform.ID")
	c.rejectCallback("OnPartitionsAssigned", kgo.OnPartitionsAssigned(nil))
}

func (c *optionCheck) checkOffsets() {
	const remedy = "use kafka-consumer-groups.sh --reset-offsets to start from a different offset"
	start := c.client.OptValue(kgo.ConsumeStartOffset)
	c.rejectIf(start != kgo.NewOffset().AtStart() && start != kgo.NewOffset().AtEnd(),
		"ConsumeStartOffset and kgo.ConsumeResetOffset", "they must be AtStart or AtEnd: "+remedy)
	clientDefault := kgo.RewindOffset(time.Minute)
	allowed := []any{start, kgo.NewOffset().AtStart(), clientDefault}
	c.rejectIf(!slices.Contains(allowed, c.client.OptValue(kgo.ConsumeResetOffset)), "ConsumeResetOffset",
		"an out-of-range offset is always reset to the nearest end of its partition")
	adjust := reflect.ValueOf(c.client.OptValue(kgo.AdjustFetchOffsetsFn))
	c.rejectIf(!adjust.IsNil(), "AdjustFetchOffsetsFn", remedy)
}

func (c *optionCheck) checkListener() {
	const anySize = "the listener must be able to send retries and dead letters of any size"
	c.want("ProducerBatchMaxBytes", int32(maxRecordBytes), anySize)
	c.want("MaxBufferedBytes", int64(0), anySize)
	c.want("DefaultProduceTopicAlways", false, "set Options.RetryTopic and DeadLetterTopic instead")
	c.want("DisableAutoCommit", false, "the listener commits only finished records")
	pools, _ := c.client.OptValue(kgo.WithPools).([]kgo.Pool)
	c.rejectIf(len(pools) > 0, "WithPools", "handlers receive copies of records, which cannot be recycled")
	c.rejectCallback("OnPartitionsRevoked", kgo.OnPartitionsRevoked(nil))
	c.rejectCallback("OnPartitionsLost", kgo.OnPartitionsLost(nil))
}

// want rejects an option unless it is set to value.
func (c *optionCheck) want(option string, value any, why string) {
	c.rejectIf(c.client.OptValue(option) != value, option, why)
}

// rejectCallback rejects a user's rebalance callback, because such a callback often commits all polled records.
// unset is the option that sets the callback to nil. The client does not show whether the user has set one, so we look
// for an option that is invalid alone (it needs a group) and valid when followed by unset.
func (c *optionCheck) rejectCallback(option string, unset kgo.Opt) {
	sets := func(o kgo.Opt) bool { return kgo.ValidateOpts(o) != nil && kgo.ValidateOpts(o, unset) == nil }
	c.rejectIf(slices.ContainsFunc(c.user, sets), option, "Run handles rebalances; to do that yourself, use anylistener")
}

func (c *optionCheck) rejectIf(rejected bool, option, why string) {
	if rejected {
		c.errs = append(c.errs, fmt.Errorf("remove kgo.%s: %s", option, why))
	}
}

// isTransactionalID reports whether o is kgo.TransactionalID, the only option that needs an idempotent producer.
func isTransactionalID(o kgo.Opt) bool {
	return kgo.ValidateOpts(o) == nil && kgo.ValidateOpts(o, kgo.DisableIdempotentWrite()) != nil
}
