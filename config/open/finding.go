package open

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
)

// storeServer holds the texts that dedupctl doctor uses in its findings about a store's server.
type storeServer struct {
	check string // the name of the check, such as "redis"
	name  string // the server as the subject of a sentence
	why   string // why a problem of this server matters
}

const storeUnusable = "consumers cannot use this store"

// findings turns the error of a store's start-up checks into lines for dedupctl doctor: one problem for each
// joined error, or one "ok" if there is no error. A state of the server that fails every check is reported once.
func (s storeServer) findings(err error) (all []dedup.Finding) {
	if err == nil {
		return []dedup.Finding{diag.Passed(s.check, "passes the checks that a consumer makes at its start")}
	}
	errs := splitErrors(err)
	for _, state := range serverStates {
		if i := slices.IndexFunc(errs, state.is); i >= 0 {
			all = append(all, s.problem(fmt.Sprintf("%s %s: %v", s.name, state.what, errs[i]), state.fix))
			errs = slices.DeleteFunc(errs, state.is)
		}
	}
	for _, err := range errs {
		all = append(all, s.problem(s.describe(err)))
	}
	return all
}

func (s storeServer) problem(what, fix string) dedup.Finding {
	return diag.Found(s.check, "%s", what).If(true, diag.Problem, s.why, fix)
}

// describe returns a description of err and a suggested fix. If the server is unreachable, the fix names no setting.
// After a timeout or a closed connection, it suggests checking the server before the setting.
func (s storeServer) describe(err error) (what, fix string) {
	known := &settingError{err: err}
	errors.As(err, &known)
	if known.why == noSentinel {
		s.name = "every sentinel"
	}
	if known.why == noAnswer || known.why == noSentinel {
		what, fix = diag.Unreachable(s.name, err)
		what = cmp.Or(what, s.name+" does not answer")
		return what + ": " + known.err.Error(), cmp.Or(fix, "check that it is running")
	}
	what, fix, _ = strings.Cut(err.Error(), "; ")
	switch {
	case fix != "":
		return what, fix
	case known.setting == "":
		return what, "look for the reason in the server's log"
	case hungUp(err), errors.Is(err, context.DeadlineExceeded):
		return what, "check that the server is running, then check " + known.setting
	}
	return what, "check " + known.setting
}

// serverStates are the errors of a server that is running but cannot work at the moment. No setting helps.
var serverStates = []struct {
	is        func(error) bool
	what, fix string
}{
	{hasText("CLUSTERDOWN ", "cluster has no nodes"), "reports that the cluster is down",
		"start the failed masters; redis-cli --cluster check HOST:PORT lists the slots without one"},
	{hasText("LOADING "), "is loading its data", "wait until it has started"},
	{hasText("OOM command"), "is out of memory", "raise maxmemory, or shorten the retention"},
	{hasText("MISCONF "), "cannot write to its disk", "free disk space; the server's log has the reason"},
	{hasText("BUSY "), "is blocked by a script", "wait, or run redis-cli SCRIPT KILL"},
	{hasText("NOREPLICAS "), "has too few replicas to accept writes", "start the replicas"},
	{hasText("max number of clients"), "has too many connections", "raise maxclients, or close connections"},
	{hasSQLState("57P03"), "is starting or stopping", "wait, or read the server's log"},
	{hasErrorNumber(1047, 1053), "is starting, stopping or cut off from its cluster", "read the server's log"},
}
