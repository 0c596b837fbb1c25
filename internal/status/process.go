package status

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// MaxLongest is how many running keys a process lists in ProcessState.Longest.
const MaxLongest = 10

// ProcessState is a snapshot of a consumer process. The [Writer] splits it into a [Process] and a [Report].
type ProcessState struct {
	Gauges   map[string]float64       // see store.Gauge
	Longest  map[string]time.Duration // the oldest running handlers, by key
	Starting bool                     // the process has not finished starting
	Ended    bool                     // the process has shut down cleanly
	Cache    store.Cache              // zero if the store has no cache
	Paused   []PausedTopic
}

// Process is the latest state of a consumer process. Nearly every command reads all processes of its application, so
// this entry must stay small. Gauges and counts are in the [Report].
type Process struct {
	Application string `json:"application"`
	Node        string `json:"node"`               // see store.Owner.Node
	Process     string `json:"process"`            // host name and process ID
	Settings    string `json:"settings,omitempty"` // the digest of its Settings
	Group       string `json:"group,omitempty"`    // its consumer group, without the namespace; "" if it has no Settings

	Running int                      `json:"running,omitempty"` // the number of running handlers
	Longest map[string]time.Duration `json:"longest,omitempty"` // the oldest of them, by key
	Shadow  map[string]bool          `json:"shadow,omitempty"`  // by topic: whether it runs in shadow mode
	Ordered bool                     `json:"ordered,omitempty"` // it has ordered queues

	Paused     []PausedTopic `json:"paused,omitempty"`
	MorePaused int           `json:"more_paused,omitempty"` // how many paused topics did not fit into the entry

	Starting bool        `json:"starting,omitempty"` // see ProcessState
	Ended    bool        `json:"ended,omitempty"`
	Cache    store.Cache `json:"cache,omitzero"`

	Age time.Duration `json:"-"` // since it was saved, by the store's clock
}

// Alive reports whether the process was running within the last 20 seconds.
func (p *Process) Alive() bool { return !p.Ended && p.Age < aliveFor }

const (
	// processGroup has an entry for each process. For each Settings it also has a copy of the entry of the process that
	// used them last. The copy lasts as long as the Settings, and only a process that has started saves it.
	processGroup groupKind = "processes"

	copyPrefix = "last" // the name of a copy is this prefix and the digest of the Settings

	// A running process saves its entry at least every idleEvery, and counts as gone after aliveFor without that.
	idleEvery = 5 * time.Second
	aliveFor  = 4 * idleEvery

	// endedRetention is how long a process stays listed after a clean shutdown. It is short, so that each deploy does not
	// make the list longer for a day.
	endedRetention = time.Hour
)

// Metadata returns the entry that saves the process under a name. If the text would be too long for the store, it
// omits the running keys, and then paused topics.
func (p Process) Metadata(name string) store.Metadata {
	entry := store.Metadata{
		Group: processGroup.of(p.Application), Name: name, Text: encodeJSON(p), Retention: reportRetention,
	}
	if p.Ended && len(p.Longest) == 0 {
		entry.Retention = endedRetention
	}
	if len(entry.Text) > settings.MaxMetadata {
		p.Longest = nil
		entry.Text = encodeJSON(p)
	}
	for len(entry.Text) > settings.MaxMetadata && len(p.Paused) > 0 {
		p.MorePaused += len(p.Paused) - len(p.Paused)/2
		p.Paused = p.Paused[:len(p.Paused)/2]
		entry.Text = encodeJSON(p)
	}
	return entry
}

// ReadProcesses returns an application's processes by node ID; "" means all applications. It includes running
// processes, those that crashed in roughly the last day, and those that shut down in the last hour. For processes that
// shut down earlier that day, it includes only the last one to use each Settings.
func ReadProcesses(ctx context.Context, s store.Monitor, application string) (map[string]*Process, error) {
	entries, err := decodeKind[Process](ctx, s, processGroup, application)
	nodes := byNode(entries)
	maps.DeleteFunc(nodes, func(_ string, p *Process) bool { return p.Age > reportRetention })
	return nodes, err
}

// byNode returns the entry of each process, or its latest copy if the entry has expired. An entry expires early only
// after a clean shutdown, so a process with only a copy counts as ended, even if the copy was saved while it ran.
func byNode(entries []decoded[Process]) map[string]*Process {
	nodes := map[string]*Process{}
	own := map[string]*Process{}
	for _, entry := range entries {
		p := &entry.value
		p.Age = entry.Age
		escape(&p.Process)
		for i := range p.Paused {
			escape(&p.Paused[i].Topic, &p.Paused[i].Group)
		}
		latest := own
		if strings.HasPrefix(entry.Name, copyPrefix) {
			p.Ended = true
			latest = nodes
		}
		if other := latest[p.Node]; other == nil || p.Age < other.Age {
			latest[p.Node] = p
		}
	}
	maps.Copy(nodes, own)
	return nodes
}

// queueProcess queues the entry of this process if it has changed or is idleEvery old. It adds the copy if the process
// has ended, and once after the settings were queued. The caller holds mu.
func (w *Writer) queueProcess(s ProcessState) {
	_, ordered := s.Gauges["queue_blocked_seconds"]
	entry := Process{
		Application: w.application, Node: w.node, Process: w.process, Settings: w.digest, Group: w.group.Name,
		Running: int(s.Gauges["running"]), Longest: s.Longest, Shadow: w.counter.shadow, Ordered: ordered,
		Starting: s.Starting, Ended: s.Ended, Cache: s.Cache, Paused: s.Paused,
	}.Metadata(w.name)
	if entry == w.queued.process && time.Since(w.queued.at) < idleEvery {
		return
	}
	w.queued.process = entry
	w.queued.at = time.Now()
	w.queue.addLast(processSection, entry)
	if s.Starting || (w.queued.copied && !s.Ended) {
		return
	}
	w.queued.copied = true
	entry.Name = copyPrefix + w.digest
	entry.Retention = reportRetention
	if len(w.settings) > 0 {
		entry.Retention = w.settings[0].Retention
	}
	w.queue.addLast(processSection, entry)
}
