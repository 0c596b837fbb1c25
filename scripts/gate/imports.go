package main

import (
	"fmt"
	"slices"
	"strings"
)

// checkImports enforces the layout: the contract and the engine stand on the
// standard library alone, imports point inward, and only the outermost packages
// choose a driver. Tests may import anything.
func checkImports(m *module) ([]string, error) {
	var findings []string
	for _, p := range m.own {
		from := m.short(p.ImportPath)
		for _, path := range p.Imports {
			to := m.short(path)
			switch {
			case within(from, pure...) && to != "store" && !slices.Contains(harmless, path):
				findings = append(findings, fmt.Sprintf(
					"%s imports %s; it has no clock, no goroutine and no I/O", from, path))
			case to == "" && isCore(from) && !m.standard(path):
				findings = append(findings, fmt.Sprintf(
					"%s imports %s; it may import only the standard library and store", from, path))
			case from == "dedup/key" && path != "github.com/tidwall/gjson" && !m.standard(path):
				findings = append(findings, fmt.Sprintf(
					"%s imports %s; it knows no broker, only the standard library and gjson", from, path))
			case to != "" && layer(to) > layer(from):
				findings = append(findings, fmt.Sprintf("%s imports %s; imports point inward", from, to))
			case path == "testing" && !isTestSupport(from):
				findings = append(findings, fmt.Sprintf("%s imports testing; only packages named …test may", from))
			}
		}
		findings = append(findings, drivers(m, p)...)
	}
	slices.Sort(findings)
	return findings, nil
}

// The packages that only decide, and what they may import beside store.
var (
	pure     = []string{"dedup/internal", "store/internal/rule"}
	harmless = []string{"crypto/sha256", "encoding/binary", "errors", "fmt", "math", "slices", "time"}
)

// drivers finds the drivers that p links without being allowed to, however
// indirectly.
func drivers(m *module, p *pkg) []string {
	from := m.short(p.ImportPath)
	if isTestSupport(from) || within(from, "config/open", kafkaOpen, "cmd", "sample", "scripts") {
		return nil
	}
	var findings []string
	for _, path := range p.Deps {
		if to := m.short(path); isDriver(to) && to != from {
			findings = append(findings, fmt.Sprintf(
				"%s links the driver %s; only config/open, cmd, sample and tests may choose one", from, to))
		}
	}
	return findings
}

// isDriver reports whether path is a driver: store/memstore, store/redisstore …
func isDriver(path string) bool {
	name, ok := strings.CutPrefix(path, "store/")
	return ok && strings.HasSuffix(name, "store") && !strings.Contains(name, "/")
}

// isCore reports whether path may link nothing but the standard library.
func isCore(path string) bool {
	return path == "store" || path == "metrics" || within(path,
		"store/filter", "store/sweep", "store/reconcile", "internal/report", "admin", "console",
		"dedup", "internal/pool")
}

func isTestSupport(path string) bool {
	return slices.ContainsFunc(strings.Split(path, "/"), func(name string) bool { return strings.HasSuffix(name, "test") })
}

// kafkaOpen is config/open for Kafka, in the module that has the client.
const kafkaOpen = "config/openkafka"

// layer orders the packages from the inside out. A package imports its own
// layer and those below.
func layer(path string) int {
	switch {
	case within(path, "store"):
		return 0
	case within(path, "dedup", "internal/pool"):
		return 1
	case path == kafkaOpen:
		return 4
	case within(path, "listener", "metrics", "console"):
		return 2
	case path == "config":
		return 3
	case within(path, "config"):
		return 4
	}
	return 5
}

func within(path string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(root string) bool {
		return path == root || strings.HasPrefix(path, root+"/")
	})
}

func (m *module) standard(path string) bool {
	p := m.all[path]
	return p != nil && p.Module == nil
}
