package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/viper"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
)

// Load reads a YAML file (.yaml or .yml), the environment and any secret files, and validates the result. It does not
// connect to any server. Environment variables such as DEDUP_STORE_REDIS_ADDRS override the file; if file is "", they
// are the only source. Stores and listeners validate some values themselves when you open them; see the package
// comment.
//
// The error is of type [Problems]. Even on error, Load returns as much as it could read, for tools that need only some
// sections. Never run a consumer with such a Config.
func Load(file string) (Config, error) {
	tree, err := parse(file)
	return load(file, tree, err)
}

// load builds a Config from the tree of settings and the environment. file is the source of the tree, or "". err is
// the error from reading the tree, and is reported with the other problems.
func load(file string, tree map[string]any, err error) (Config, error) {
	c := Default()
	c.file = file
	r := newReport(c.source)
	known, _ := schema().known(tree, "", r).(map[string]any)
	err = errors.Join(err, decode(known, &c, r))
	c.set = setKeys(known)
	readSecrets(reflect.ValueOf(&c).Elem(), "", filepath.Dir(file), r)
	c.readRedisURL(r)
	checkVariables(r)
	if err != nil {
		r.wrong("", "", "%v", err)
		return c, r.err()
	}
	c.check(r)
	c.loadWarnings = r.warnings
	return c, r.err()
}

// IsSet reports whether a key, such as "kafka.order" or "topics[0].key", was set in the file or the environment, even
// if to its default value. It always returns false for a Config that did not come from [Load] or [FromViper].
func (c Config) IsSet(key string) bool { return c.set[key] }

// setKeys returns the keys that have a value in a parsed file or in the environment.
func setKeys(tree map[string]any) map[string]bool {
	set := map[string]bool{}
	for key := range schema().leaves("") {
		set[key] = os.Getenv(envName(key)) != ""
	}
	var add func(path string, value any)
	add = func(path string, value any) {
		section, _ := value.(map[string]any)
		for name, child := range section {
			add(join(path, name), child)
		}
		list, _ := value.([]any)
		for i, item := range list {
			add(fmt.Sprintf("%s[%d]", path, i), item)
		}
		set[path] = set[path] || value != nil
	}
	add("", tree)
	return set
}

// source returns the environment variable or the file that sets a key, or "config" if no file was read.
func (c Config) source(field string) string {
	if variable := variableOf(field); os.Getenv(variable) != "" {
		return "environment " + variable
	}
	return cmp.Or(c.file, "config")
}

// fillDerived sets the defaults that depend on other keys, or on whether a key is set at all. The
// list topics is the section of that name, as it was parsed.
func (c *Config) fillDerived(v *viper.Viper, topics []any) {
	if c.Application == "" {
		c.Application = c.Group()
	}
	if c.Store.Redis.JavaCompatible && !v.IsSet("store.redis.prefix") {
		c.Store.Redis.Prefix = "" // the Java library's records have no prefix
	}
	if m := &c.Store.MySQL; c.Store.Uses("mysql") && m.Table == "" {
		m.Table = settings.Table
		if m.JavaCompatible {
			m.Table = settings.JavaTable
		}
	}
	if m := &c.RocketMQ; m.Orderly {
		if !v.IsSet("rocketmq.batch_parallel") {
			m.BatchParallel = 1
		}
		if !v.IsSet("rocketmq.max_reconsume_times") || m.MaxReconsumeTimes == -1 {
			m.MaxReconsumeTimes = math.MaxInt32
		}
	}
	if c.RocketMQ.MaxReconsumeTimes == -1 { // as in the RocketMQ client, -1 means the default
		c.RocketMQ.MaxReconsumeTimes = Default().RocketMQ.MaxReconsumeTimes
	}
	for i := range c.Topics {
		t := &c.Topics[i]
		raw, _ := topics[i].(map[string]any)
		if raw["max_attempts"] != nil && t.MaxAttempts == 0 {
			t.MaxAttempts = off
		}
		if raw["busy_wait"] != nil && t.BusyWait == 0 {
			t.BusyWait = off
		}
	}
}

// readSecrets loads the secrets named by keys such as password_file. Relative paths are resolved against dir.
func readSecrets(section reflect.Value, path, dir string, r *report) {
	for i := range section.NumField() {
		field := section.Field(i)
		info := section.Type().Field(i)
		name := join(path, info.Tag.Get("yaml"))
		if field.Kind() == reflect.Struct {
			readSecrets(field, name, dir, r)
		}
		plain, isFile := strings.CutSuffix(info.Name, "File")
		if !isFile || field.String() == "" {
			continue
		}
		if !filepath.IsAbs(field.String()) {
			field.SetString(filepath.Join(dir, field.String()))
		}
		secret := section.FieldByName(plain)
		if !secret.IsValid() {
			continue
		}
		isRead := readSecret(secret, strings.TrimSuffix(name, "_file"), field.String(), name, r)
		if s, canRotate := section.Addr().Interface().(configfile.Section); isRead && canRotate {
			configfile.Remember(s, name, field.String(), secret.String())
		}
	}
}

// readSecret sets a secret from a file, or reports why it cannot. For example, named is store.redis.password and
// fileKey is store.redis.password_file.
func readSecret(secret reflect.Value, named, file, fileKey string, r *report) (ok bool) {
	if secret.String() != "" {
		r.wrong(fileKey, "", "%s is also set; use only one of them", named)
		return false
	}
	text, err := configfile.ReadSecret(file)
	if err != nil {
		r.wrong(fileKey, shown(file), "%v", err)
		return false
	}
	if text != printable.Trim(text) { // It is not trimmed, because a password can have such characters.
		r.warn(fileKey, "the file starts or ends with a space or an invisible character; remove it, unless the server "+
			"expects it too")
	}
	secret.SetString(text)
	return true
}

// foreignVariable matches DEDUP_ variables that are not settings and need no warning. They are set by this project's
// tests, by dedupctl for its commands, and by Kubernetes for each service whose name starts with "dedup".
var foreignVariable = regexp.MustCompile(`^DEDUP_(TEST_.*|SERVICES_.*|TOPIC|TAG|KEY|MESSAGE_ID|` +
	`RECONSUME_TIMES|ATTEMPT)$|_SERVICE_HOST$|_SERVICE_PORT(_|$)|_PORT$|_PORT_[0-9]`)

// behindName matches the ":secret" in a mistyped variable name such as NAME:secret, so that warnings can hide it.
var behindName = regexp.MustCompile(`(?s)[:\s].*`)

// sectionVariable matches a variable that is clearly meant as a setting, because it starts with a section.
var sectionVariable = regexp.MustCompile(`^DEDUP_(ROCKETMQ|KAFKA|STORE|DEFAULTS)_`)

// checkVariables reports the DEDUP_ environment variables that match no configuration key. It only warns about those
// that may belong to the user's own program. It also warns if a known variable ends with a line break.
func checkVariables(r *report) {
	var known []string
	for _, path := range slices.Sorted(maps.Keys(schema().leaves(""))) {
		known = append(known, envName(path))
		// The value is not trimmed, because the server may have been set up from the same Kubernetes Secret.
		if value := os.Getenv(envName(path)); value != strings.TrimRight(value, "\r\n") {
			r.warn(path, "the value ends with a line break, probably from echo; remove it, unless the server expects it too")
		}
	}
	slices.Sort(known)
	entries := os.Environ()
	slices.Sort(entries)
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, "DEDUP_") || value == "" || slices.Contains(known, name) ||
			foreignVariable.MatchString(name) {
			continue
		}
		p := Problem{Source: "environment " + behindName.ReplaceAllString(name, "…"), Text: "no such setting"}
		if advice := substitute(name); advice != "" {
			p.Text += "; " + advice
		} else if best := nearest(name, known); best != "" {
			p.Text += "; did you mean " + best + "?"
		}
		if section := sectionVariable.FindStringSubmatch(name); section != nil {
			p.Field = strings.ToLower(section[1])
			r.problems = append(r.problems, p)
		} else {
			r.warnings = append(r.warnings, p)
		}
	}
}
