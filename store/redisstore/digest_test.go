package redisstore_test

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// These times are in milliseconds.
const (
	serverClock = 1_800_000_000_000
	hourMillis  = 3_600_000
)

var (
	noMarker   = exchange{"get dedup:compact", nilReply}
	hasMarker  = exchange{"get dedup:compact", textReply("some layouts")}
	oneLayout  = exchange{"read_marker -1 0", numbers(serverClock, 0b10, 0)}
	twoLayouts = exchange{"read_marker -1 0", numbers(serverClock, 0b101, 0)}
	addLayout  = exchange{"write_marker 0 3660000", numbers(serverClock, 1, serverClock+3_660_000)}

	setFindsNothing = exchange{"set " + mockName, nilReply}
	setFindsClaim   = exchange{"set " + mockName, textReply("P|" + mockOwner.String() + "|1|0|60000|3600000|0")}
	addDigest       = exchange{"put_digest 3600000 5 7", numbers(0)}

	firstAttempt = store.ClaimResult{State: store.Claimed, Attempt: 1}
)

// uint32s returns numbers in the form in which a bucket stores them.
func uint32s(all ...uint32) string {
	var value []byte
	for _, n := range all {
		value = binary.BigEndian.AppendUint32(value, n)
	}
	return string(value)
}

func TestAClaimIsGrantedOnlyIfDigestsAreRuledOut(t *testing.T) {
	done := store.ClaimResult{State: store.Done, Fingerprint: mockFingerprint}
	digest := exchange{"get_digest", numbers(2000, 5, 7)}
	older := exchange{"get_digest", numbers(1000, 0, 9)}
	drop := exchange{"drop_claim", numbers(1)}
	mockCases{
		"the marker cannot be read": {failure{"claim", store.MaybeApplied}, []exchange{
			setFindsNothing, hasMarker, {"read_marker", busy},
		}},
		"a digest cannot be read": {failure{"claim", store.MaybeApplied}, []exchange{
			setFindsNothing, hasMarker, twoLayouts, {"get_digest", numbers(0)}, {"get_digest", busy},
		}},
		"a rejected claim keeps its own error": {failure{"claim", store.NotApplied}, []exchange{
			{"set", "-OOM\r\n"}, {"claim", "-OOM\r\n"}, hasMarker, {"read_marker", "-NOPERM\r\n"},
		}},
		"a server that cannot save reports a digest": {done, []exchange{
			{"set", "-MISCONF\r\n"}, {"claim", "-MISCONF\r\n"}, hasMarker, oneLayout, digest,
		}},
		"the first digest lives longer": {done, []exchange{setFindsNothing, hasMarker, twoLayouts, digest, older, drop}},
		"the last digest lives longer":  {done, []exchange{setFindsNothing, hasMarker, twoLayouts, older, digest, drop}},
		"another duplicate holds the key": {done, []exchange{
			setFindsClaim, {"claim", numbers(2, 500, 0)}, hasMarker, oneLayout, digest,
		}},
		"a busy server is not asked":    {failure{"claim", store.NotApplied}, []exchange{{"set", busy}, {"claim", busy}}},
		"a done record needs no digest": {done, []exchange{setFindsClaim, {"claim", numbers(3, 0, 0, 5, 7)}}},
	}.run(t, plainStore, (*mock).claim)
}

func TestAStoreReadsItsOwnLayoutThoughTheMarkerIsLost(t *testing.T) {
	mockCases{"the digest is still there": {store.ClaimResult{State: store.Done}, []exchange{
		setFindsNothing, {"read_marker 3 0", numbers(serverClock, 0, 0)}, {"get_digest", numbers(1000)},
		{"drop_claim", numbers(1)},
	}}}.run(t, withOptions(redisstore.Options{Compact: manyKeys}), (*mock).claim)
}

func TestAMarkerIsUsedForTenSecondsAfterItWasRequested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, plainStore)
		expiry := time.Now().Add(10 * time.Second)
		m.expect((*mock).claim, firstAttempt,
			setFindsNothing, exchange{"get", noReply}, exchange{"read_marker", numbers(0, 0, 0)})
		time.Sleep(time.Until(expiry) - 1)
		m.expect((*mock).claim, firstAttempt, setFindsNothing)
		time.Sleep(time.Nanosecond)
		m.expect((*mock).claim, firstAttempt, setFindsNothing, noMarker)
		m.expect((*mock).forget, nil, exchange{"forget", numbers(1)}, noMarker) // Forget always reads it.
	})
}

func TestTheServersClockDecidesWhetherADigestHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, plainStore)
		none := exchange{"get_digest", numbers(0)}
		m.expect((*mock).claim, firstAttempt, setFindsNothing, hasMarker, oneLayout, none)
		digest := exchange{"hmget", arrayReply(nilReply, textReply(uint32s(serverClock/1000+5)))}
		time.Sleep(4997 * time.Millisecond) // The Store allows 2 ms for rounding.
		m.expect((*mock).lookUp, time.Millisecond, digest, exchange{"pttl", intReply(-2)}, exchange{"getex", nilReply})
		time.Sleep(time.Millisecond)
		m.expect((*mock).claim, firstAttempt, digest, setFindsNothing, none)
	})
}

func TestACompleteWithoutItsClaimLooksForDigests(t *testing.T) {
	digest := exchange{"get_digest", numbers(1000)}
	mockCases{
		"the key has only a digest": {store.CompletedByOther, []exchange{setFindsNothing, hasMarker, oneLayout, digest}},
		"a duplicate holds the key": {store.CompletedByOther, []exchange{
			{"set", busy}, {"complete", numbers(3)}, hasMarker, oneLayout, digest,
		}},
		"a failed read does not fail it": {store.Recreated, []exchange{setFindsNothing, hasMarker, {"read_marker", busy}}},
	}.run(t, plainStore, (*mock).complete)
}

func TestACompactCompleteLeavesADigestOrAFullRecord(t *testing.T) {
	rejected := exchange{"put_digest", busy}
	existed := exchange{"put_digest", numbers(1000)}
	fullRecord := exchange{"complete 3600000", numbers(1)}
	mockCases{
		"the marker is rejected":      {store.Completed, []exchange{{"write_marker", busy}, fullRecord}},
		"the digest is rejected once": {store.Completed, []exchange{addLayout, rejected, setFindsClaim, addDigest}},
		"the digest is rejected twice": {store.Recreated, []exchange{
			addLayout, rejected, setFindsNothing, rejected, fullRecord, {"get_digest", numbers(0)},
		}},
		"the full record is rejected, too": {failure{"complete", store.MaybeApplied}, []exchange{
			addLayout, rejected, setFindsClaim, rejected, {"complete 3600000", busy},
		}},
		"everything is rejected": {failure{"complete", store.NotApplied}, []exchange{
			addLayout, rejected, {"set", busy}, {"complete 30000", busy},
		}},
		"the claim was lost":      {store.Recreated, []exchange{addLayout, addDigest, setFindsNothing}},
		"the owner repeats it":    {store.Completed, []exchange{addLayout, existed, setFindsClaim}},
		"another owner was first": {store.CompletedByOther, []exchange{addLayout, existed, setFindsNothing}},
	}.run(t, compactStore, (*mock).complete)
}

func TestAKnownBucketGetsItsDigestWithoutAScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const now = serverClock / 1000
		m := newMock(t, compactStore)
		m.expect((*mock).complete, store.Completed, addLayout, addDigest, setFindsClaim)
		header := exchange{"hmget", arrayReply(textReply(uint32s(now, now+7200)), nilReply)}
		m.expect((*mock).claim, firstAttempt, header, setFindsNothing)

		sum := sha256.Sum256([]byte(strings.TrimPrefix(mockName, "dedup:")))
		hsetnx := strings.Join([]string{"hsetnx", m.BucketOf(mockKey), string(sum[:12]), uint32s(now+3601, 5, 7)}, " ")
		m.expect((*mock).complete, store.Completed, exchange{hsetnx, intReply(1)}, setFindsClaim)

		t.Log("The script extends an older digest, and gives an expiry to a bucket that may have been lost.")
		m.expect((*mock).complete, store.Completed, exchange{hsetnx, intReply(0)}, setFindsClaim, addDigest)
		m.expect((*mock).complete, store.Recreated, exchange{hsetnx, intReply(1)}, setFindsNothing, addDigest)
		m.expect((*mock).complete, store.Recreated, exchange{hsetnx, busy}, setFindsNothing, addDigest)
	})
}

func TestAMarkerOutlivesEveryDigest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, compactStore)
		m.expect((*mock).complete, store.Completed, addLayout, addDigest, setFindsClaim)
		completeBoth := func(m *mock) (any, error) {
			all := []store.Settlement{
				{Key: mockKey, Owner: mockOwner, End: store.Complete, Retention: 3 * time.Hour},
				{Key: mockKey, Owner: mockOwner, End: store.Complete, Retention: 2 * time.Hour},
			}
			m.Settle(t.Context(), all)
			return nil, errors.Join(all[0].Err, all[1].Err)
		}
		m.expect(completeBoth, nil, exchange{"write_marker 0 10860000", busy},
			exchange{"complete 10800000", numbers(1)}, exchange{"complete 7200000", numbers(1)})
	})
}

func TestAMarkerIsCopiedUntilThatSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, compactStore)
		all := slices.Repeat([]string{"write_marker 0 3720000"}, 256)
		for i, step := range []struct {
			reply string
			want  []string
		}{{busy, all}, {addLayout.reply, all}, {addLayout.reply, nil}} {
			m.copies = nil
			m.copyReply = step.reply
			m.expect((*mock).complete, store.Completed, addLayout, addDigest, setFindsClaim)
			if !slices.Equal(m.copies, step.want) {
				t.Errorf("complete %d: got the copies %q, want %q", i+1, m.copies, step.want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

// doneReply is the reply of lua/get.lua for doneRecord.
var (
	doneReply  = numbers(int64(store.StatusDone), 1, 0, 0, 0, 0, 0, 30_000, 0, 0, 0, 20_000)
	doneRecord = store.Record{
		Key: mockKey, Status: store.StatusDone, Owner: mockOwner, Retention: 30 * time.Second, ExpiresIn: 20 * time.Second,
	}
)

func TestGetCombinesARecordWithItsDigest(t *testing.T) {
	found := func(record, digest string) []exchange {
		return []exchange{{"get_record", record}, hasMarker, oneLayout, {"get_digest", digest}}
	}
	claimWithSteps := append(slices.Repeat([]string{intReply(int64(store.StatusRunning))}, 12), textReply("steps"))
	mockCases{
		"the record lives longer": {doneRecord, found(doneReply, numbers(1000))},
		"the digest lives longer": {
			store.Record{Key: mockKey, Status: store.StatusDone, Owner: mockOwner, ExpiresIn: time.Hour},
			found(doneReply, numbers(hourMillis)),
		},
		"the digest hides a claim": {
			store.Record{Key: mockKey, Status: store.StatusDone, ExpiresIn: time.Hour, Fingerprint: mockFingerprint},
			found(arrayReply(claimWithSteps...), numbers(hourMillis, 5, 7)),
		},
		"the digest cannot be read": {failure{"get", store.NotApplied}, found(doneReply, busy)},
		"the record cannot be read": {failure{"get", store.NotApplied}, []exchange{{"get_record", busy}}},
	}.run(t, plainStore, (*mock).get)
}

func TestForgetRemovesTheDigestsOfAllLayouts(t *testing.T) {
	noRecord := exchange{"forget", numbers(0)}
	none := exchange{"forget_digest", numbers(0)}
	mockCases{
		"no layout has one":      {store.ErrNoRecord, []exchange{noRecord, hasMarker, twoLayouts, none, none}},
		"only the first has one": {nil, []exchange{noRecord, hasMarker, twoLayouts, {"forget_digest", numbers(1)}, none}},
		"a lost try may have removed one": {nil, []exchange{
			noRecord, hasMarker, oneLayout, {"forget_digest", noReply}, none,
		}},
		"the record stays": {failure{"forget", store.NotApplied}, []exchange{{"forget", busy}}},
		"a digest stays after the record was removed": {failure{"forget", store.MaybeApplied}, []exchange{
			{"forget", numbers(1)}, hasMarker, oneLayout, {"forget_digest", busy},
		}},
		"the marker cannot be read": {failure{"read marker", store.MaybeApplied}, []exchange{
			{"forget", numbers(1)}, hasMarker, {"read_marker", busy},
		}},
	}.run(t, plainStore, (*mock).forget)
}

func TestAScanSaysThatItOmitsCompactRecords(t *testing.T) {
	info := exchange{"info server", textReply("run_id:a")}
	empty := exchange{"scan", arrayReply(textReply("0"), arrayReply())}
	omits := store.Page{OmitsDone: true}
	mockCases{
		"there is no marker":       {store.Page{}, []exchange{info, empty, noMarker}},
		"all layouts have expired": {store.Page{}, []exchange{info, empty, hasMarker, {"read_marker", numbers(serverClock, 0, 0)}}},
		"a layout is in use":       {omits, []exchange{info, empty, hasMarker, oneLayout}},
		"the read fails":           {failure{"read marker", store.NotApplied}, []exchange{info, empty, hasMarker, {"read_marker", busy}}},
	}.run(t, plainStore, (*mock).scan)
	mockCases{"the Store writes them": {omits, []exchange{info, empty}}}.run(t, compactStore, (*mock).scan)
}
