package config

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// node describes one element in the configuration's schema: a section with keys, a list of sections, or a value.
type node struct {
	typ  reflect.Type
	keys map[string]*node // nil unless the node is a section
	item *node            // nil unless the node is a list of sections
}

// schemaOf builds the schema of a struct type from its yaml tags.
func schemaOf(t reflect.Type) *node {
	n := &node{typ: t}
	switch {
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		n.item = schemaOf(t.Elem())
	case t.Kind() == reflect.Struct:
		n.keys = map[string]*node{}
		for _, f := range reflect.VisibleFields(t) {
			if name, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); f.IsExported() && name != "" {
				n.keys[name] = schemaOf(f.Type)
			}
		}
	}
	return n
}

// schema returns the schema of a whole configuration. Callers must not change it.
var schema = sync.OnceValue(func() *node { return schemaOf(reflect.TypeFor[Config]()) })

func (n *node) secret() bool { return n.typ == reflect.TypeFor[Secret]() }

// leaves returns all value keys below the node by their dotted path, except those inside lists of sections.
func (n *node) leaves(path string) map[string]*node {
	if n.item != nil {
		return nil
	}
	if n.keys == nil {
		return map[string]*node{path: n}
	}
	all := map[string]*node{}
	for name, child := range n.keys {
		maps.Copy(all, child.leaves(join(path, name)))
	}
	return all
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// secretInFile starts the warning about a secret that is written in the configuration file.
const secretInFile = "the file contains a secret"

// known returns the parsed file without its unknown keys, and reports those keys. It never shows their values, which
// may be secrets under a misspelled name.
func (n *node) known(tree any, path string, r *report) any {
	section, isSection := tree.(map[string]any)
	list, isList := tree.([]any)
	switch {
	case tree == nil:
	case isSection && n.keys != nil:
		return n.knownKeys(section, path, r)
	case isList && n.item != nil:
		clean := make([]any, len(list))
		for i, item := range list {
			clean[i] = n.item.known(item, fmt.Sprintf("%s[%d]", path, i), r)
		}
		return clean
	case n.item != nil:
		r.wrong(path, "", "must be a list of sections, each starting with - name:")
	case n.keys != nil:
		r.wrong(path, "", "must be a section with nested keys: %s", strings.Join(n.names(), ", "))
	case isSection:
		r.wrong(path, "", "must be a value, not a section")
	case n.secret():
		r.warn(path, "%s; prefer %s or a file named by %s_file", secretInFile, envName(path), path)
		return tree
	default:
		return tree
	}
	return nil
}

func (n *node) knownKeys(section map[string]any, path string, r *report) any {
	clean := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(section)) {
		if child := n.keys[name]; child != nil {
			clean[name] = child.known(section[name], join(path, name), r)
			continue
		}
		if (section[name] == nil && nearest(strings.ToLower(name), n.names()) == "") || hasSecret.MatchString(name) {
			// Such a name may be a password, as in {password:SECRET} or {password: SEC,RET}.
			r.wrong(join(path, "…"), "", "unknown key, not shown because it may contain a secret; put a space after each "+
				"colon, and quote values that contain commas")
			continue
		}
		advice := cmp.Or(substitute(envName(join(path, name))), n.advice(name))
		r.wrong(join(path, label(name)), "", "unknown key; %s", advice)
	}
	return clean
}

// hasSecret matches a key name that may contain a secret, as when password:SECRET lacks the space after the colon.
var hasSecret = regexp.MustCompile(`[:=@ ]`)

var plainName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// label formats an unknown key for an error message. A name with unusual characters is quoted.
func label(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return shown(name)
}

func (n *node) names() []string { return slices.Sorted(maps.Keys(n.keys)) }

// advice returns the hint for an unknown key: a similar key of this section, another section that has the key, or
// the list of this section's keys.
func (n *node) advice(name string) string {
	plain := strings.ToLower(name)
	if strings.Contains(plain, ".") {
		return "keys must be nested, not dotted"
	}
	if best := nearest(plain, n.names()); best != "" {
		return fmt.Sprintf("did you mean %q?", best)
	}
	if paths := schema().named(plain, ""); len(paths) > 0 {
		return "it belongs to " + strings.Join(paths, " or ")
	}
	return "must be one of " + strings.Join(n.names(), ", ")
}

// substitutes holds the advice for keys that users expect, because other sections or the clients have them.
var substitutes = map[string]string{
	"rocketmq.parallel":           "set rocketmq.batch_parallel or rocketmq.consume_goroutines",
	"rocketmq.pull_batch_size":    "remove it: the value is derived from rocketmq.consume_message_batch_max_size",
	"store.watch":                 "remove it: detection of lost records cannot be turned off",
	"store.sqlite.synchronous":    "remove it: every commit waits for the disk",
	"store.sqlite.busy_timeout":   "remove it: the timeout for waiting on another writer is fixed",
	"store.mysql.dial_timeout":    "set timeout in store.mysql.dsn",
	"store.mysql.read_timeout":    "set readTimeout in store.mysql.dsn",
	"store.postgres.address":      "set host and port in store.postgres.dsn",
	"store.postgres.database":     "set dbname in store.postgres.dsn",
	"store.postgres.username":     "set user in store.postgres.dsn",
	"store.postgres.password":     "put the password in the DSN, and the DSN in a file named by store.postgres.dsn_file",
	"store.postgres.dial_timeout": "set connect_timeout in store.postgres.dsn",
	"store.postgres.pgbouncer":    "set default_query_exec_mode=cache_describe in store.postgres.dsn",
	"store.postgres.tls":          "set sslmode, sslrootcert, sslcert and sslkey in store.postgres.dsn",
}

// substitute returns the advice for the variable of a key that is one of the substitutes or starts with one, or "".
func substitute(variable string) string {
	for key, advice := range substitutes {
		if strings.HasPrefix(variable, envName(key)) {
			return advice
		}
	}
	return ""
}

// nearest returns the candidate that is most similar to a misspelled name, or "" if none is close.
func nearest(name string, candidates []string) string {
	best := ""
	distance := max(2, len(name)/3) + 1
	for _, c := range candidates {
		if strings.HasSuffix(name, "_"+c) {
			return c // for example, consumer_group means group
		}
		if d := editDistance(name, c); d < distance {
			best = c
			distance = d
		}
	}
	return best
}

// named returns the path of every key below the node that has the given name.
func (n *node) named(name, path string) (paths []string) {
	if n.item != nil {
		return n.item.named(name, path+"[]")
	}
	for _, key := range slices.Sorted(maps.Keys(n.keys)) {
		if key == name {
			paths = append(paths, join(path, key))
		}
		paths = append(paths, n.keys[key].named(name, join(path, key))...)
	}
	return paths
}

// editDistance returns the Levenshtein distance of two keys in bytes, or 64 if either is longer than that.
func editDistance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return 64
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
