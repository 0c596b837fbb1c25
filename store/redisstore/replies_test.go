package redisstore_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAnOddReplyNeverGrantsAClaim(t *testing.T) {
	mockCases{
		"it is too short": {failure{"claim", store.MaybeApplied}, []exchange{setFindsClaim, {"claim", numbers(1)}, noMarker}},
		"it is too long": {failure{"claim", store.MaybeApplied}, []exchange{
			setFindsClaim, {"claim", numbers(1, 1, 0, 0)}, noMarker,
		}},
		"its code is too high": {store.ClaimResult{}, []exchange{setFindsClaim, {"claim", numbers(7, 1, 0)}, noMarker}},
		"its code is negative": {store.ClaimResult{}, []exchange{setFindsClaim, {"claim", numbers(-1, 1, 0)}, noMarker}},
	}.run(t, plainStore, (*mock).claim)
}

func TestGetRejectsAnUnknownStatus(t *testing.T) {
	unknown := errors.New("redisstore: get: the script returned an unknown status")
	reply := func(status int64) []exchange {
		return []exchange{{"get_record", numbers(slices.Repeat([]int64{status}, 12)...)}, noMarker}
	}
	mockCases{
		"it is negative": {unknown, reply(-1)},
		"it is too high": {unknown, reply(int64(store.StatusCorrupt) + 1)},
	}.run(t, plainStore, (*mock).get)
}

func TestAClaimThatTimesOutIsRepeatedAsAScript(t *testing.T) {
	cases := mockCases{"the key has run once": {store.ClaimResult{State: store.Claimed, Attempt: 2, Runs: 1}, []exchange{
		{"set", noReply}, {"claim 60000 3600000 0", numbers(1, 2, 1)}, noMarker,
	}}}
	cases.run(t, plainStore, (*mock).claim)
	cases.run(t, impatientStore, (*mock).claim)
}

func TestAScriptThatFollowsSetIsSentOnceInEachTry(t *testing.T) {
	granted := exchange{"claim", numbers(1, 1, 0)}
	mockCases{
		"it is rejected at first": {firstAttempt, []exchange{setFindsClaim, {"claim", tryAgain}, granted, noMarker}},
		"it times out at first":   {firstAttempt, []exchange{setFindsClaim, {"claim", noReply}, granted, noMarker}},
		"it times out, and is then rejected": {failure{"claim", store.MaybeApplied}, []exchange{
			setFindsClaim, {"claim", noReply}, {"claim", busy},
		}},
	}.run(t, impatientStore, (*mock).claim)
}

func TestACallIsTriedUpToFourTimesByDefault(t *testing.T) {
	rejected := exchange{"renew", tryAgain}
	mockCases{
		"the last try succeeds":  {nil, []exchange{rejected, rejected, rejected, {"renew", numbers(1)}}},
		"all tries are rejected": {failure{"renew", store.NotApplied}, []exchange{rejected, rejected, rejected, rejected}},
		"the first may have run": {failure{"renew", store.MaybeApplied}, []exchange{
			{"renew", noReply}, rejected, rejected, rejected,
		}},
		"the script is missing": {nil, []exchange{{"renew", "-NOSCRIPT\r\n"}, {"eval", numbers(1)}}},
		"a missing permission ends it": {failure{"renew", store.NotRetryable}, []exchange{
			{"renew", noReply}, {"renew", "-NOPERM\r\n"},
		}},
	}.run(t, plainStore, (*mock).renew)
}

func TestAScriptLosesItsFlagsOnlyIfTheServerRejectsThem(t *testing.T) {
	const rejected = "-ERR Unexpected flag in script shebang: allow-oom\r\n" // by Kvrocks
	release := func(m *mock) (any, error) { return nil, m.Release(m.t.Context(), mockKey, mockOwner, true) }
	mockCases{
		"it runs without them": {nil, []exchange{{"release 1", rejected}, {"release_without_flags 1", numbers(1)}}},
		"it is rejected again": {failure{"release", store.MaybeApplied}, []exchange{
			{"release", rejected}, {"release_without_flags", rejected},
		}},
		"it fails otherwise": {failure{"release", store.NotApplied}, []exchange{{"release", busy}}},
	}.run(t, plainStore, release)
}

func TestAFailedSettlementKeepsNoEarlierResult(t *testing.T) {
	settle := func(m *mock) (any, error) {
		all := []store.Settlement{
			{Key: mockKey, Owner: mockOwner, End: store.Complete, Retention: time.Hour, Result: store.Completed},
		}
		m.Settle(m.t.Context(), all)
		return all[0].Result, nil
	}
	mockCases{
		"the key has another type": {store.CompleteResult(0), []exchange{{"set", "-WRONGTYPE\r\n"}}},
	}.run(t, plainStore, settle)
}

func TestLoadStepsDistinguishesFailureFromLostClaim(t *testing.T) {
	load := func(m *mock) (any, error) { return m.Store.LoadSteps(m.t.Context(), mockKey, mockOwner) }
	mockCases{
		"the server rejects it": {failure{"load steps", store.NotApplied}, []exchange{{"get_record", busy}}},
		"the key is done":       {store.ErrNotOwner, []exchange{{"get_record", doneReply}, noMarker}},
	}.run(t, plainStore, load)
}

func TestTheFastPathIsUsedOnlyAfterItHasPassedItsTest(t *testing.T) {
	script := exchange{"claim", numbers(1, 1, 0)}
	for name, c := range map[string]struct {
		reply string // to each SET of the test
		next  exchange
	}{
		"the server ignores GET":    {"+OK\r\n", script},
		"the server finds no value": {nilReply, script},
		"the server rejects it":     {"-ERR not supported\r\n", script},
		"the server was busy":       {busy, setFindsNothing},
		"the server was silent":     {noReply, setFindsNothing},
		"the reply was garbled":     {"?\r\n", setFindsNothing},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMock(t, impatientStore)
				m.probeReply = &c.reply
				m.expect((*mock).claim, firstAttempt, script, noMarker)
				m.probeReply = nil
				m.expect((*mock).claim, firstAttempt, c.next)
			})
		})
	}
}

func TestRetriesEndWithTheDeadlineAndKeepTheRejection(t *testing.T) {
	const beforeTheRetry = time.Microsecond
	renew := func(m *mock) (any, error) {
		return nil, renewAll(within(m.t, beforeTheRetry), m.opened, []store.Renewal{{Key: mockKey, Owner: mockOwner}})[0]
	}
	scan := func(m *mock) (any, error) { return m.Scan(within(m.t, beforeTheRetry), store.Query{Limit: 1}) }
	mockCases{
		"a renewal is rejected": {failure{"renew", store.NotApplied}, []exchange{{"renew", tryAgain}}},
	}.run(t, plainStore, renew)
	mockCases{
		"a scan is rejected": {failure{"scan", store.NotApplied}, []exchange{{"info", tryAgain}, {"scan", tryAgain}}},
	}.run(t, plainStore, scan)
}

func TestALostReplyToSetMayHaveBeenApplied(t *testing.T) {
	mockCases{
		"the retry is rejected": {failure{"claim", store.MaybeApplied}, []exchange{{"set", noReply}, {"claim", busy}}},
	}.run(t, plainStore, (*mock).claim)
}

func TestErrorsShowNeitherKeysNorArguments(t *testing.T) {
	cause := func(m *mock) (any, error) {
		_, err := m.renew()
		return fmt.Sprint(errors.Unwrap(err)), nil
	}
	mockCases{
		"a proxy echoes the key": {"ERR … or …", []exchange{{"renew", "-ERR " + mockName + " or " + mockName + "\r\n"}}},
		"Redis echoes arguments": {"ERR with args […]", []exchange{{"renew", "-ERR with args beginning with: secret\r\n"}}},
	}.run(t, plainStore, cause)
}

func TestACompleteRestoresOnlyALongerRetention(t *testing.T) {
	doneFor := func(retention string) exchange {
		return exchange{"set", textReply("D|" + mockOwner.String() + "|" + retention)}
	}
	mockCases{
		"it was the same": {store.Completed, []exchange{doneFor("3600000")}},
		"it was longer": {store.Completed, []exchange{
			doneFor("3600001"), {"restore_retention 3600001 0000000500000007", numbers(1)},
		}},
	}.run(t, plainStore, (*mock).complete)
}

func TestLookUpNeverPromisesMoreThanTheRetention(t *testing.T) {
	done := exchange{"getex " + mockName, textReply("D|" + mockOwner.String() + "|3600000")}
	mockCases{
		"a second is left":             {time.Second, []exchange{{"pttl " + mockName, intReply(1000)}, done, noMarker}},
		"nothing is left":              {time.Duration(0), []exchange{{"pttl", intReply(0)}, done, noMarker}},
		"the TTL is that of the claim": {time.Hour, []exchange{{"pttl", intReply(2 * hourMillis)}, done, noMarker}},
		"the expiry was lost":          {time.Hour, []exchange{{"pttl", intReply(-1)}, done, noMarker}},
		"the key is dead": {time.Duration(0), []exchange{
			{"pttl", intReply(1000)}, {"getex", textReply("X|" + mockOwner.String() + "|1|3600000")}, noMarker,
		}},
		"the record is corrupt": {time.Duration(0), []exchange{
			{"pttl", intReply(1000)}, {"getex", textReply("D|" + mockOwner.String() + "|3600000|")}, noMarker,
		}},
		"PTTL is rejected": {20 * time.Second, []exchange{{"pttl", busy}, done, {"get_record", doneReply}, noMarker}},
		"the script finds a claim": {time.Duration(0), []exchange{
			{"pttl", busy}, {"getex", busy},
			{"get_record", numbers(slices.Repeat([]int64{int64(store.StatusRunning)}, 12)...)}, noMarker,
		}},
		"the script is rejected, too": {failure{"look up", store.NotApplied}, []exchange{
			{"pttl", busy}, {"getex", busy}, {"get_record", busy},
		}},
	}.run(t, plainStore, (*mock).lookUp)
}

func TestLookUpTrustsTheExpiryOfAJavaRecord(t *testing.T) {
	done := exchange{"getex", textReply("CONSUMED")}
	mockCases{
		"a second is left":    {time.Second, []exchange{{"pttl", intReply(1000)}, done}},
		"two days are left":   {48 * time.Hour, []exchange{{"pttl", intReply(48 * hourMillis)}, done}},
		"the expiry was lost": {24 * time.Hour, []exchange{{"pttl", intReply(-1)}, done}},
		"it is a claim":       {time.Duration(0), []exchange{{"pttl", intReply(1000)}, {"getex", textReply("CONSUMING")}}},
	}.run(t, javaStore, (*mock).lookUp)
}

// heartbeatExchanges returns the commands of a heartbeat, with these replies to SET and PTTL.
func heartbeatExchanges(previous, lossTTL string) []exchange {
	return []exchange{
		{"set dedup:{heartbeat}app:" + mockOwner.String() + " 8 px 3600000 get", previous},
		{"pttl dedup:{heartbeat}app:loss", lossTTL},
		{"eval", arrayReply(textReply("1800000000"), textReply("0"))},
		{"info server", textReply("run_id:abc\r\n")},
		{"info stats", textReply("evicted_keys:12\r\n")},
	}
}

func TestAHeartbeatReportsWhatTheServerRemembers(t *testing.T) {
	const month = 31 * 24 * hourMillis
	reply := func(before int64, sinceLoss time.Duration) []store.HeartbeatReply {
		return []store.HeartbeatReply{{
			Part: "heartbeat", Server: "127.0.0.1:1", Before: before, Run: "abc", Evicted: 12,
			Time: time.UnixMilli(serverClock), SinceLossSuspected: sinceLoss,
		}}
	}
	rejected := failure{"heartbeat to 127.0.0.1:1", store.NotApplied}
	mockCases{
		"it remembers nothing":   {reply(0, -1), heartbeatExchanges(nilReply, intReply(-2))},
		"a loss was an hour ago": {reply(7, time.Hour), heartbeatExchanges(textReply("7"), intReply(month-hourMillis))},
		"a loss was a month ago": {reply(0, month*time.Millisecond), heartbeatExchanges(nilReply, intReply(0))},
		"its clock was set back": {reply(0, 0), heartbeatExchanges(nilReply, intReply(month+1))},
		"it rejects the write":   {rejected, heartbeatExchanges(tryAgain, intReply(-2))},
		"it rejects a read":      {rejected, heartbeatExchanges(nilReply, busy)},
	}.run(t, plainStore, (*mock).heartbeat)
	mockCases{
		"no master is found": {want: failure{"heartbeat", store.MaybeApplied}},
	}.run(t, clusterStore(io.EOF), (*mock).heartbeat)
	mockCases{
		"it is silent": {failure{rejected.op, store.MaybeApplied}, []exchange{
			{"set", noReply}, {"pttl", noReply}, {"eval", noReply}, {"info", noReply}, {"info", noReply},
		}},
	}.run(t, impatientStore, (*mock).heartbeat)
}

func TestHeartbeatAndScanSendNothingAfterTheirDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, plainStore)
		_, err := m.Heartbeat(within(t, 0), store.Heartbeat{Application: "app", Node: mockOwner, Number: 1})
		wantFailure(t, err, store.NotApplied, "deadline")
		_, err = m.Scan(within(t, 0), store.Query{Limit: 1})
		wantFailure(t, err, store.NotApplied, "deadline")
	})
}

func TestInvalidMetadataIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := newMock(t, plainStore).PutMetadata(t.Context(), []store.Metadata{{}}); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	})
}

func TestGetMetadataReturnsAllGroupsOrAnError(t *testing.T) {
	empty := exchange{"eval", arrayReply()}
	item := exchange{"eval", arrayReply(textReply("name"), textReply("2000"), textReply("text"))}
	mockCases{
		"the second has an item": {
			[]store.Metadata{{Group: "b", Name: "name", Text: "text", Age: 2 * time.Second}}, []exchange{empty, item},
		},
		"the first is rejected":    {failure{"get metadata", store.NotApplied}, []exchange{{"eval", busy}, item}},
		"the second is not a list": {failure{"get metadata", store.MaybeApplied}, []exchange{item, {"eval", intReply(1)}}},
	}.run(t, plainStore, (*mock).getMetadata)
}

func TestFailuresReplaceConnectionsAndReloadTheSlotMap(t *testing.T) {
	const noAuth = "-NOAUTH\r\n"
	type repairs struct{ closed, reloaded bool }
	renewed := exchange{"renew", numbers(1)}
	renewTwice := func(m *mock) (any, error) {
		_, _ = m.renew() // Only the effect on the second call matters.
		return m.renew()
	}
	for name, c := range map[string]struct {
		op        operation
		want      repairs
		exchanges []exchange
	}{
		"a call is rejected":           {(*mock).renew, repairs{}, []exchange{{"renew", busy}}},
		"a call needs its script":      {(*mock).claim, repairs{}, []exchange{setFindsClaim, {"claim", numbers(3, 0, 0)}}},
		"a call meets a replica":       {(*mock).renew, repairs{closed: true}, []exchange{{"renew", readOnly}, renewed}},
		"a call gets an unknown error": {(*mock).renew, repairs{closed: true}, []exchange{{"renew", "-ERR no\r\n"}}},
		"a call times out":             {(*mock).renew, repairs{true, true}, []exchange{{"renew", noReply}, renewed}},
		"a call times out after a success": {renewTwice, repairs{reloaded: true}, []exchange{
			renewed, {"renew", noReply}, renewed,
		}},
		"a call times out after a success with EVAL": {renewTwice, repairs{reloaded: true}, []exchange{
			{"renew", "-NOSCRIPT\r\n"}, {"eval", numbers(1)}, {"renew", noReply}, renewed,
		}},
		"a call times out after a rejection": {renewTwice, repairs{true, true}, []exchange{
			{"renew", busy}, {"renew", noReply}, renewed,
		}},
		"a heartbeat succeeds":  {(*mock).heartbeat, repairs{}, heartbeatExchanges(nilReply, intReply(-2))},
		"a heartbeat fails":     {(*mock).heartbeat, repairs{true, true}, heartbeatExchanges(noAuth, noAuth)},
		"saving metadata fails": {(*mock).putMetadata, repairs{closed: true}, []exchange{{"eval", noAuth}}},
		"reading metadata fails": {(*mock).getMetadata, repairs{closed: true}, []exchange{
			{"eval", noAuth}, {"eval", arrayReply()},
		}},
	} {
		mockCases{name: {c.want, c.exchanges}}.run(t, impatientStore, func(m *mock) (any, error) {
			m.openIdleConns(3)
			_, _ = c.op(m) // Other tests check the result.
			return repairs{closed: m.client.PoolStats().IdleConns < 2, reloaded: m.client.reloads.Load() > 0}, nil
		})
	}
}

// openIdleConns puts n connections into the pool of the client.
func (m *mock) openIdleConns(n int) {
	for range n {
		conn := m.client.Conn()
		defer conn.Close()
		conn.ClientGetName(m.t.Context())
	}
}
