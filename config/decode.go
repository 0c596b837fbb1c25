package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/viper"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// envName returns the environment variable of a key, such as DEDUP_STORE_REDIS_DB for store.redis.db.
func envName(path string) string {
	return "DEDUP_" + strings.ToUpper(strings.ReplaceAll(path, ".", "_"))
}

// variableOf returns the environment variable that can set a field, or "" if there is none, as for a topic's settings.
func variableOf(field string) string {
	key, _, _ := strings.Cut(field, "[") // the items of a list share one variable
	if schema().leaves("")[key] == nil {
		return ""
	}
	return envName(key)
}

// decode merges the parsed file and the environment into the Config. It binds every variable by name, because
// viper's automatic lookup misses keys that are absent from the file, and lets a variable named like a section hide
// that whole section.
func decode(tree map[string]any, c *Config, r *report) error {
	topics, _ := tree["topics"].([]any)
	for _, topic := range topics {
		t, _ := topic.(map[string]any)
		if meansZero("defaults.busy_wait", t["busy_wait"]) {
			t["busy_wait"] = zero{}
		}
		if text, isText := t["same_key_as"].(string); isText {
			t["same_key_as"] = splitKeys(text)
		}
	}
	v := viper.New()
	for key, value := range tree {
		v.SetDefault(key, value) // for viper, the environment overrides a default
	}
	for path := range schema().leaves("") {
		if err := v.BindEnv(path, envName(path)); err != nil {
			return err
		}
		if meansZero(path, v.Get(path)) {
			v.Set(path, zero{})
		}
	}
	err := v.Unmarshal(c, func(decoder *mapstructure.DecoderConfig) {
		// Viper's own settings are replaced, because they would convert a value of the wrong type without an error.
		*decoder = mapstructure.DecoderConfig{
			TagName: "yaml", SquashTagOption: "inline", Squash: true,
			MatchName:  func(key, field string) bool { return key == field },
			DecodeHook: mapstructure.DecodeHookFuncValue(convert),
		}
	})
	c.lowerNames()
	c.fillDerived(v, topics)
	return reportMismatches(err, r)
}

// lowerNames converts each setting that takes one of a fixed list of names to lower case, the only spelling that is
// compared or saved.
func (c *Config) lowerNames() {
	names := []*string{
		&c.RocketMQ.ConsumeFrom, &c.Kafka.ConsumeFrom, &c.Kafka.Order, &c.Kafka.SASL.Mechanism,
		&c.Store.Type, &c.Store.Layered.Index, &c.Store.Layered.Recent, &c.Store.Layered.Filter,
		&c.Defaults.Mode, &c.Defaults.OnStoreDown, &c.Defaults.OnConflict, &c.Log.Level, &c.Log.Format,
	}
	for i := range c.Topics {
		t := &c.Topics[i]
		names = append(names, &t.Mode, &t.OnStoreDown, &t.OnConflict, &t.MissingKey)
	}
	for _, name := range names {
		*name = strings.ToLower(*name)
	}
}

// zeroWords lists, by configuration key, the values such as "off" that set the key to zero. Other duration keys reject
// zero, because zero would be read as "not set".
var zeroWords = map[string][]string{
	"defaults.busy_wait":   {"off", "0", "0s", "0ms", "0us"},
	"kafka.sasl.mechanism": {"none"},
}

// zero stands in for a value such as "off" until the decoder replaces it by the zero value of the field's type.
type zero struct{}

func meansZero(path string, raw any) bool {
	return slices.Contains(zeroWords[path], strings.ToLower(fmt.Sprint(raw)))
}

// typeHints completes the error about a wrong type, for the keys whose name suggests another type.
var typeHints = map[string]string{
	"pause_after": ": how many keys must fail in a row to pause a topic, such as 20, or 0 for never",
}

// reportMismatches adds each placeholder and each value of the wrong type in the decoder's error to r. It returns the
// remaining errors, which are not the file's fault.
//
//nolint:errorlint // This function walks the tree of errors itself.
func reportMismatches(err error, r *report) error {
	if field, ok := err.(*mapstructure.DecodeError); ok {
		if field.Unwrap() == errPlaceholder {
			r.wrong(field.Name(), "", "%v; %s", errPlaceholder, placeholderRemedy(field.Name()))
			return nil
		}
		if why, ok := field.Unwrap().(*mismatch); ok {
			r.wrong(field.Name(), why.value, "%s%s", why.want, typeHints[field.Name()])
			return nil
		}
		return err
	}
	switch wrapper := err.(type) {
	case interface{ Unwrap() []error }:
		var rest []error
		for _, one := range wrapper.Unwrap() {
			rest = append(rest, reportMismatches(one, r))
		}
		return errors.Join(rest...)
	case interface{ Unwrap() error }:
		return reportMismatches(wrapper.Unwrap(), r)
	}
	return err
}

// mismatch is the error for a value that does not have the type of its key.
type mismatch struct{ value, want string }

func (m *mismatch) Error() string { return m.value + ": " + m.want }

// secretLine matches a value that includes the next line's password because of wrong indentation or quotes.
var secretLine = regexp.MustCompile(`\s"?(password|secret_key|dsn)"?\s*[:=]`)

// placeholder matches $(NAME) as in Kubernetes, and ${NAME} as in Spring and Compose. The braces may contain any text,
// as in ${NAME:dev} or ${NAME:-${OTHER}}.
var placeholder = regexp.MustCompile(`\$\([A-Za-z_][\w.-]*\)|\$\{([^{}]|\{[^{}]*\})+\}`)

// errPlaceholder does not quote the placeholder, because its default may be a secret.
var errPlaceholder = errors.New("contains a placeholder such as ${NAME} or $(NAME), which is not expanded")

// hasPlaceholder reports whether a value contains a placeholder. A secret may contain any text, so it is rejected
// only if the whole value is a placeholder.
func hasPlaceholder(text string, isSecret bool) bool {
	found := placeholder.FindString(text)
	return found != "" && (!isSecret || found == strings.TrimSpace(text))
}

func placeholderRemedy(field string) string {
	if variable := variableOf(field); variable != "" {
		return "set " + variable + " to the actual value"
	}
	if strings.HasSuffix(field, ".key") || strings.HasSuffix(field, ".fingerprint") {
		return "write a field of the message without the $, as in {json:no}"
	}
	return "write the actual value instead"
}

// convert is the decoder's hook: it turns a value of the file or the environment into exactly the type of its key,
// so that the decoder never applies its own lenient conversions.
func convert(from, to reflect.Value) (any, error) {
	raw := from.Interface()
	if _, isZero := raw.(zero); isZero {
		return reflect.Zero(to.Type()).Interface(), nil
	}
	text, isText := raw.(string)
	isSecret := to.Type() == reflect.TypeFor[Secret]()
	if !isSecret && secretLine.MatchString(text) {
		return nil, &mismatch{"", "the value includes a line that sets a secret; check the indentation and quoting"}
	}
	if hasPlaceholder(text, isSecret) {
		return nil, errPlaceholder
	}
	switch to.Type() {
	case reflect.TypeFor[time.Duration]():
		return toDuration(raw)
	case reflect.TypeFor[Secret]():
		if !isText {
			return nil, &mismatch{"", "must be a string; put it in quotes"}
		}
		return Secret(text), nil
	}
	switch to.Kind() {
	case reflect.String:
		if !isText {
			return nil, notText(raw)
		}
	case reflect.Int:
		return toInt(raw)
	case reflect.Bool:
		return toBool(raw)
	case reflect.Slice:
		if isText {
			return settings.SplitList(text), nil
		}
		if _, ok := raw.([]any); !ok {
			return nil, &mismatch{shown(raw), "must be a list"}
		}
	}
	return raw, nil
}

func notText(raw any) error {
	if _, isList := raw.([]any); isList {
		return &mismatch{"", "must be a string, not a list"}
	}
	return &mismatch{shown(raw), "must be a string; put it in quotes"}
}

func toDuration(raw any) (any, error) {
	text, isText := raw.(string)
	if n, err := strconv.ParseFloat(fmt.Sprint(raw), 64); err == nil {
		example := raw
		if n <= 0 {
			example = 10
		}
		return nil, &mismatch{shown(raw), fmt.Sprintf("needs a unit, e.g. %vs", example)}
	}
	d, err := settings.ParseDuration(text)
	if !isText || err != nil {
		return nil, &mismatch{shown(raw), "must be a duration such as 500ms, 10s, 5m, 24h or 7d"}
	}
	if d <= 0 {
		return nil, &mismatch{shown(raw), "must be a positive duration"}
	}
	return d, nil
}

func toInt(raw any) (any, error) {
	_, isFloat := raw.(float64) // 3.0 would be printed as 3
	if n, err := strconv.Atoi(fmt.Sprint(raw)); err == nil && !isFloat {
		return n, nil
	}
	return nil, &mismatch{shown(raw), "must be an integer"}
}

func toBool(raw any) (any, error) {
	if b, err := strconv.ParseBool(strings.ToLower(fmt.Sprint(raw))); err == nil {
		return b, nil
	}
	return nil, &mismatch{shown(raw), "must be true or false"}
}

// splitKeys splits a list of key expressions at commas and semicolons. Unlike an address, a key may contain spaces.
func splitKeys(text string) []any {
	var list []any
	for _, item := range strings.FieldsFunc(text, func(c rune) bool { return c == ',' || c == ';' }) {
		item = strings.TrimSpace(item)
		if item != "" {
			list = append(list, item)
		}
	}
	return list
}
