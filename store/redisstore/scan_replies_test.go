package redisstore_test

import (
	"encoding/base64"
	"io"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func TestAScanRetriesOnlyTemporaryFailures(t *testing.T) {
	info := exchange{"info server", textReply("run_id:a")}
	listed := exchange{"scan 0 match dedup:{*} count 1", arrayReply(textReply("0"), arrayReply(textReply(mockName)))}
	record := exchange{"get_record", doneReply}
	rejected := failure{"scan", store.NotApplied}
	mockCases{
		"the second try succeeds": {store.Page{Records: []store.Record{doneRecord}}, []exchange{
			info, {"scan", tryAgain}, info, listed, record, noMarker,
		}},
		"all tries are rejected": {rejected, slices.Repeat([]exchange{info, {"scan", tryAgain}}, 4)},
		"a reply is lost":        {rejected, []exchange{info, {"scan", noReply}, info, {"scan", busy}}},
		"INFO is rejected":       {rejected, []exchange{{"info", busy}, listed}},
		"a record is rejected":   {rejected, []exchange{info, listed, {"get_record", busy}}},
		"a digest is rejected":   {rejected, []exchange{info, listed, record, hasMarker, oneLayout, {"get_digest", busy}}},
		"a record has expired":   {store.Page{}, []exchange{info, listed, {"get_record", numbers(make([]int64, 12)...)}, noMarker}},
	}.run(t, impatientStore, (*mock).scan)
}

func TestAScanAsksForAsManyNamesAsItsPageStillNeeds(t *testing.T) {
	const other = "dedup:{app:orders:paid:2}"
	scan := func(m *mock) (any, error) {
		return m.Scan(m.t.Context(), store.Query{Limit: 2, Status: store.StatusDead})
	}
	mockCases{"records are rare, and none is dead": {store.Page{Next: ".9.0.36"}, []exchange{
		{"scan 0 match dedup:{*} count 2", arrayReply(textReply("3"), arrayReply())},
		{"scan 3 match dedup:{*} count 16", arrayReply(textReply("5"), arrayReply(textReply(mockName)))},
		{"scan 5 match dedup:{*} count 18", arrayReply(textReply("9"), arrayReply(textReply(other)))},
		{"get " + mockName, setFindsClaim.reply}, {"get " + other, nilReply},
	}}}.run(t, withOptions(redisstore.Options{NoInfo: true}), scan)
}

func TestAScanStartsOverOnlyOnAnotherServer(t *testing.T) {
	scan := func(m *mock) (any, error) { return m.Scan(m.t.Context(), store.Query{Limit: 1, After: "a.5.99.1"}) }
	info := func(run string) exchange { return exchange{"info", textReply("run_id:" + run)} }
	end := arrayReply(textReply("0"), arrayReply())
	mockCases{
		"it is the same": {store.Page{}, []exchange{info("a"), {"scan 5", end}, noMarker}},
		"it is another":  {store.Page{}, []exchange{info("b"), {"scan 5", end}, info("b"), {"scan 0", end}, noMarker}},
		"it fails":       {failure{"scan", store.NotApplied}, []exchange{info("a"), {"scan 5", busy}}},
	}.run(t, plainStore, scan)
}

func TestAScanOfAClusterNeverSkipsASlot(t *testing.T) {
	names := arrayReply(textReply(mockName))
	ask := exchange{"slot", "-ASK 0 127.0.0.1:2\r\n"}
	moved := exchange{"slot", "-MOVED 0 127.0.0.1:2\r\n"}
	record := exchange{"get_record", doneReply}
	marker := exchange{"get", nilReply} // One marker is read for the record, and the first one for Page.OmitsDone.
	page := store.Page{Records: []store.Record{doneRecord}, Next: ".1.0.1"}
	rejected := failure{"scan", store.NotApplied}
	mockCases{
		"the slot has moved":       {page, []exchange{moved, {"slot dedup:{ 100000", names}, record, marker, marker}},
		"the slot keeps moving":    {rejected, []exchange{moved, moved}},
		"the reply is lost":        {page, []exchange{{"slot", noReply}, {"slot", names}, record, marker, marker}},
		"the script is missing":    {page, []exchange{{"slot", "-NOSCRIPT\r\n"}, {"eval", names}, record, marker, marker}},
		"the master rejects it":    {rejected, []exchange{{"slot", busy}}},
		"the key is at the source": {page, []exchange{ask, {"eval", names}, {"eval", arrayReply()}, record, marker, marker}},
		"the key is at the target": {page, []exchange{ask, {"eval", arrayReply()}, {"eval", names}, record, marker, marker}},
		"the key is seen at both":  {page, []exchange{ask, {"eval", names}, {"eval", names}, record, marker, marker}},
		"the source rejects it":    {rejected, []exchange{ask, {"eval", busy}}},
		"the target rejects it":    {rejected, []exchange{ask, {"eval", names}, {"eval", busy}}},
		"the source is silent":     {rejected, []exchange{ask, {"eval", noReply}, moved}},
		"the target is silent":     {rejected, []exchange{ask, {"eval", names}, {"eval", noReply}, moved}},
	}.run(t, clusterStore(nil), (*mock).scan)
	mockCases{"no master is found": {want: failure{"scan", store.MaybeApplied}}}.run(t, clusterStore(io.EOF), (*mock).scan)
}

func TestAScanOfAClusterEndsAfterTheLastSlot(t *testing.T) {
	after := ".16383.0.8." + base64.RawURLEncoding.EncodeToString([]byte(mockName))
	scan := func(m *mock) (any, error) { return m.Scan(m.t.Context(), store.Query{Limit: 2, After: after}) }
	mockCases{"a name in the cursor is listed again": {store.Page{Records: []store.Record{doneRecord}}, []exchange{
		{"slot", arrayReply(textReply(mockName))}, {"get_record", doneReply}, {"get", nilReply}, {"get", nilReply},
	}}}.run(t, clusterStore(nil), scan)
}

func TestAScanOfAClusterNeedsMasterForKey(t *testing.T) {
	type clusterWrapper interface {
		redis.UniversalClient
		Options() *redis.ClusterOptions
	}
	wrapped := func(c *mockClient) (*redisstore.Store, error) {
		return redisstore.New(struct{ clusterWrapper }{mockCluster{mockClient: c}}, redisstore.Options{})
	}
	mockCases{"a wrapper hides it": {want: failure{"scan", store.NotRetryable}}}.run(t, wrapped, (*mock).scan)
}

func TestAScanReloadsTheSlotMapBeforeItRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t, clusterStore(nil))
		m.expect((*mock).scan, failure{"scan", store.NotApplied}, exchange{"slot", tryAgain}, exchange{"slot", busy})
		if got := m.client.reloads.Load(); got != 1 {
			t.Errorf("got %d reloads, want 1", got)
		}
	})
}
