package ops

import (
	"context"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// Settings holds the settings that consumers have saved. It contains no secrets or addresses.
type Settings struct {
	// Versions is sorted by group. A group has several versions during a rolling deploy. If none of its processes is
	// running, only the most recently used version is included.
	Versions []SettingsVersion

	Unsaved []string // running processes whose settings are missing from the store, sorted
}

// SettingsVersion is one version of a consumer group's settings, named as in the configuration file.
type SettingsVersion struct {
	Group, Namespace string
	Processes        []string // the running processes that use it, by host name and process ID
	Values           map[string]string

	// Topics holds the per-topic settings. The "*" entry applies to all other topics. A key or a fingerprint that is a Go
	// function has the value "custom".
	Topics map[string]map[string]string
}

// Settings returns the settings that the consumers of Options.Application have saved in the store.
func (a *Admin) Settings(ctx context.Context) (Settings, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	nodes, err := a.reader.processes(ctx)
	if err != nil {
		return Settings{}, err
	}
	groups, err := status.ReadGroups(ctx, a.store, status.GroupName{}, a.Application())
	if err != nil {
		return Settings{}, err
	}
	var s Settings
	saved := map[string]bool{} // by digest
	for _, g := range groups {
		for _, v := range g.Versions {
			if a.reader.covers(v.Application) {
				s.Versions = append(s.Versions, settingsVersionOf(v))
				saved[v.Digest()] = true
			}
		}
	}
	for _, r := range nodes { // Group.Unsaved would miss the processes of a group that has saved nothing.
		if r.Alive() && !r.Starting && !saved[r.Settings] {
			s.Unsaved = append(s.Unsaved, r.Process)
		}
	}
	slices.Sort(s.Unsaved)
	return s, nil
}

func settingsVersionOf(v status.Version) SettingsVersion {
	topics := map[string]map[string]string{}
	for name, values := range v.Topics {
		topics[name] = values
	}
	return SettingsVersion{
		Group: v.Group, Namespace: v.Namespace, Processes: v.Processes, Values: v.Values, Topics: topics,
	}
}
