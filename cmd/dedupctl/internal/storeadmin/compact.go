package storeadmin

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/sizing"
)

// The lowest limits of listpacks with which compact records are small, and Redis's default for the entries.
const (
	minListpackEntries     = 128
	minListpackValue       = 12
	defaultListpackEntries = 512
)

// maxCompactExcess is by which factor store.redis.compact may exceed the number of records without a warning.
const maxCompactExcess = 10

// listpackLimits are the sizes up to which a master keeps a hash in its small encoding.
type listpackLimits struct {
	address        string
	entries, value int
}

// readListpackLimits also understands Redis 6.2, which says ziplist for listpack. It returns Redis's defaults for a
// server without these settings.
func readListpackLimits(ctx context.Context, master *redis.Client) (listpackLimits, error) {
	found, err := master.ConfigGet(ctx, "hash-max-*").Result()
	limit := func(name string, usual int) int {
		n, err := strconv.Atoi(cmp.Or(found["hash-max-listpack-"+name], found["hash-max-ziplist-"+name]))
		if err != nil {
			return usual
		}
		return n
	}
	return listpackLimits{master.Options().Addr, limit("entries", defaultListpackEntries), limit("value", 64)}, err
}

// examineCompact checks that compact records are as small as they should be, with the setting store.redis.compact and
// the expected number of records. It also returns the bytes that each record takes beyond the usual size.
func examineCompact(
	ctx context.Context, client redis.UniversalClient, setting int, records float64,
) (all []diag.Finding, overhead float64) {
	const check = "compact"
	const why = "a key takes several times the memory that it should"
	masters, err := fromMasters(ctx, client, readListpackLimits)
	if err != nil {
		all = append(all, diag.Found(check, "hash-max-listpack-entries is not checked: %v", err).
			If(true, diag.Unknown, "if it is below 128, "+why, "allow CONFIG GET, or look at that setting yourself"))
	}
	load := records / float64(limits.CompactBuckets(setting))
	overfull := len(masters) == 0 && load > defaultListpackEntries
	listpacks := !overfull
	for _, m := range masters {
		listpacks = listpacks && m.value >= minListpackValue && load+2 <= float64(m.entries) // a bucket has a header
		overfull = overfull || load > float64(max(m.entries, minListpackEntries))
		found := diag.Found(check, "%s has hash-max-listpack-entries %d and hash-max-listpack-value %d",
			m.address, m.entries, m.value)
		all = append(all, found.If(m.entries < minListpackEntries || m.value < minListpackValue, diag.Warning, why,
			"set them to 512 and 64; Redis 6.2 says ziplist for listpack"))
	}
	if records < 1 {
		return all, 0
	}
	size := diag.Found(check, "store.redis.compact is %d, and this traffic leaves about %.0f records", setting, records).
		If(overfull || float64(setting) > maxCompactExcess*records, diag.Warning, why, fmt.Sprintf(
			"if that is usual and no other application shares the prefix, set store.redis.compact: %.0f", records))
	return append(all, size), sizing.CompactOverhead(load, listpacks)
}
