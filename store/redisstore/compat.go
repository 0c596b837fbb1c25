package redisstore

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// NewJavaCompatible is [New] for a Store that shares its records with
// RocketMQDedupListener in Java, so that consumers of both kinds can share a topic.
// Leave o.Prefix empty: the names are the original's. Read "Beside the Java original"
// in the package comment first; it lists the limits.
func NewJavaCompatible(client redis.UniversalClient, o Options) (*Store, error) {
	var errPrefix, errCompact error
	if o.Compact != 0 {
		errCompact = errors.New("redisstore: Options.Compact is set, leave it 0: the original cannot read compact records")
	}
	if o.Prefix != "" {
		errPrefix = fmt.Errorf("redisstore: Options.Prefix is %q, leave it empty: the names are the original's", o.Prefix)
	}
	o.Prefix = compatPrefix
	s, err := New(client, o)
	if err := errors.Join(err, errPrefix, errCompact); err != nil {
		return nil, err
	}
	s.compat = true
	s.fastPath.Store(fastPathUnsupported) // A shared record has two Redis keys, which one SET cannot write.
	return s, nil
}

// SharesWithJava reports whether the Store was made by [NewJavaCompatible].
func (s *Store) SharesWithJava() bool { return s.compat }

const compatPrefix = "MSGDEDUP:"

// compatName returns the Redis key that Java consumers use for a record. Application, topic, tag and business key
// are joined unchanged, and an empty tag is left out.
func compatName(k store.Key) string {
	if k.Tag == "" {
		return compatPrefix + k.Application + ":" + k.Topic + ":" + k.ID
	}
	return compatPrefix + k.Application + ":" + k.Topic + ":" + k.Tag + ":" + k.ID
}

// companion returns the name of the second Redis key of a record that is shared with Java consumers. That key
// holds the owner ID and the attempt count, and is in the same cluster slot as the main key.
//
// The second key's name begins with a brace, so it never collides with a main key. It contains the whole name of the
// main key at an unambiguous position, so two records never share it.
func companion(name string) string {
	if !strings.Contains(name, "}") {
		return "{" + name + "}:o"
	}
	tag, ok := hashTag(name)
	if !ok {
		tag = slotNumbers()[slot(name)]
	}
	return "{" + tag + "}:o:" + name
}
