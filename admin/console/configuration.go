package console

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

func (c *console) configuration(ctx context.Context, v *view) (err error) {
	v.Settings, err = c.admin.Settings(ctx)
	return err
}

// setting is one line of the page "Configuration".
type setting struct {
	Name, Value string
	IsFunction  bool // the value is Go code in the consumer
	Differs     bool // another version of the group has a different value
}

// VersionsOf returns all versions of the settings of the group that a version belongs to.
func (v *view) VersionsOf(version ops.SettingsVersion) []ops.SettingsVersion {
	return slices.DeleteFunc(slices.Clone(v.Settings.Versions), func(other ops.SettingsVersion) bool {
		return other.Group != version.Group || other.Namespace != version.Namespace
	})
}

// SettingsOf returns the settings of a topic, sorted by name. For the topic "" it returns those of the whole consumer.
func (v *view) SettingsOf(version ops.SettingsVersion, topic string) (lines []setting) {
	values := valuesOf(version, topic)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		line := setting{Name: name, Value: values[name]}
		line.IsFunction = line.Value == status.Function && (name == "key" || name == "fingerprint")
		line.Differs = slices.ContainsFunc(v.VersionsOf(version), func(other ops.SettingsVersion) bool {
			return valuesOf(other, topic)[name] != line.Value
		})
		lines = append(lines, line)
	}
	return lines
}

func valuesOf(version ops.SettingsVersion, topic string) map[string]string {
	if topic == "" {
		return version.Values
	}
	return version.Topics[topic]
}
