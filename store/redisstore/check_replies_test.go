package redisstore_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// healthyInfo is a reply to INFO that shows no problem. A later line overrides an earlier one.
const healthyInfo = "run_id:a\nredis_version:7.0.0\nmaxmemory_policy:noeviction\nmaxmemory:0\naof_enabled:1\n"

// scriptChecks are the scripts that Check runs, with their correct replies.
var scriptChecks = []exchange{
	{"claim", numbers(1, 1, 0)}, {"claim", numbers(2, 1, 0)}, {"renew", numbers(1)}, {"save_steps", numbers(1)},
	{"fencing_token", numbers(1)}, {"release", numbers(1)}, {"claim", numbers(1, 2, 1)}, {"dead_letter", numbers(1)},
	{"complete", numbers(3)}, {"restore_retention", numbers(1)}, {"claim", numbers(3, 0, 0)}, {"get_record", doneReply},
}

// inspect returns the fields and servers of all problems.
func (m *mock) inspect() (any, error) {
	problems, err := m.Inspect(m.t.Context())
	var all []string
	for _, p := range problems {
		text := strings.TrimSpace(p.Field + " " + p.Server)
		if p.Advice {
			text += " (advice)"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", "), err
}

func TestInspectJudgesTheReplyToInfo(t *testing.T) {
	replies := func(info string) []exchange {
		return slices.Concat([]exchange{{"info", info}}, scriptChecks, []exchange{noMarker})
	}
	shows := func(line string) []exchange { return replies(textReply(healthyInfo + line)) }
	const oldVersion = "redis_version 127.0.0.1:1 (advice)"
	mockCases{
		"Redis 7.0 is fine":        {"", shows("")},
		"Redis 6.2 is fine":        {"", shows("redis_version:6.2.0")},
		"Redis 6.1 is too old":     {oldVersion, shows("redis_version:6.1.9")},
		"Redis 3.2 is too old":     {oldVersion, shows("redis_version:3.2.0")},
		"the version is odd":       {oldVersion, shows("redis_version:7.x")},
		"Kvrocks is fine":          {"", replies(textReply("run_id:a\nkvrocks_version:2.9\nredis_version:4.0.0"))},
		"the run ID is hidden":     {"run_id 127.0.0.1:1 (advice)", shows("run_id:")},
		"the policy is hidden":     {"maxmemory-policy 127.0.0.1:1", shows("maxmemory_policy:")},
		"a proxy rejects INFO":     {"INFO 127.0.0.1:1", replies("-ERR not supported\r\n")},
		"the user may not send it": {"INFO 127.0.0.1:1", replies("-NOPERM cannot run 'INFO'\r\n")},
		"the server is busy":       {failure{"info from 127.0.0.1:1", store.NotApplied}, replies(busy)},
		"the reply is garbled":     {failure{"info from 127.0.0.1:1", store.MaybeApplied}, replies("?\r\n")},
	}.run(t, plainStore, (*mock).inspect)
}

func TestInspectReportsATestOfTheFastPathThatFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, withOptions(redisstore.Options{NoInfo: true}))
		m.probeReply = new(busy)
		m.expect((*mock).inspect, failure{"check: fast path", store.NotApplied}, append(scriptChecks, noMarker)...)
	})
}

func TestInspectJudgesTheRepliesOfScripts(t *testing.T) {
	info := []exchange{{"info", textReply(healthyInfo)}}
	all := len(scriptChecks)
	after := func(passed int, rest ...exchange) []exchange { return slices.Concat(info, scriptChecks[:passed], rest) }
	mockCases{
		"a fencing token is 0":   {"scripts", after(4, exchange{"fencing_token", numbers(0)}, noMarker)},
		"a key is granted twice": {"scripts", after(1, scriptChecks[0], noMarker)},
		"a script is rejected":   {failure{"check: renew", store.NotApplied}, after(2, exchange{"renew", busy})},
		"the marker is rejected": {
			failure{"read marker", store.NotApplied}, after(all, hasMarker, exchange{"read_marker", busy}),
		},
		"a digest cannot be removed": {
			failure{"check: compact records", store.NotApplied},
			after(all, hasMarker, oneLayout, exchange{"put_digest 1000", numbers(0)}, exchange{"forget_digest", busy}),
		},
		"the test record expires on a slow server": {"", slices.Concat(
			after(8, exchange{"complete", noReply}, exchange{"complete", numbers(4)}), scriptChecks, []exchange{noMarker},
		)},
	}.run(t, plainStore, (*mock).inspect)
}
