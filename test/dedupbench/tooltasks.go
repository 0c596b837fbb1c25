package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// task is a row of the table.
type task struct {
	name string
	run  taskRun
}

// taskRun measures a build of dedupctl. It returns an error unless that build has done the task.
type taskRun func(ctx context.Context, build string) (cost, error)

// tasks returns the tasks of the build with the number n. Those that only read come first, so that all builds read the
// same data. Each build then changes its own keys.
func (op *operator) tasks(n int) []task {
	records := op.Messages + op.retrying + maxBuilds
	done := op.key(op.dead + n).ID
	dead := op.key(op.dead - 1).ID
	running := op.key(op.Messages + op.retrying + n).ID
	var retrying []store.Key
	for i := n; i < op.retrying; i += maxBuilds {
		retrying = append(retrying, op.key(op.Messages+i))
	}
	chosen := retrying[1:min(len(retrying), 1+pageOfKeys)]
	tenth := (op.dead - n + 9) / 10
	change := func(verb string, args ...string) []string {
		return slices.Concat([]string{verb, "--reason", "benchmark", "--yes", "--change-log", os.DevNull}, args)
	}
	withError := func(verb, class string) []string {
		return change(verb, "--status", "dead", "--error", class+strconv.Itoa(n))
	}
	return []task{
		{"get, done", op.command(0, says(`status: +done`), "get", done)},
		{"get, dead", op.command(0, says(`status: +dead`), "get", dead)},
		{"ls", op.command(0, lists(records), "ls")},
		{"ls --status dead", op.command(0, lists(op.dead), "ls", "--status", "dead")},
		{"ls --status retrying", op.command(0, lists(op.retrying), "ls", "--status", "retrying")},
		{"stuck", op.command(1, finds(`open dead letters: %d\b`, op.dead), "stuck")},
		{"stuck -o json", op.command(1, finds(`"dead_letters":\[.*%s"`, dead), "stuck", "-o", "json")},
		{"stats", op.command(0, says("%s", op.Topic), "stats")},
		{"doctor", op.command(1, finds(`open dead letters: %d\b`, op.dead), "doctor")},
		{"audit", op.command(1, says(`done: +%d\b`, op.Messages-op.dead), "audit")},

		{"page: overview", op.page(func(ctx context.Context, s site) error {
			if _, err := s.load(ctx, "", nil, "</html>"); err != nil {
				return err
			}
			_, err := s.load(ctx, "events", nil, deadClass, retriedClass, `"chart":`, `"lag":`)
			return err
		})},
		{"page: keys", op.page(shows("keys", "order-"))},
		{"page: retrying keys", op.page(shows("keys?status=retrying", retriedClass))},
		{"page: dead letters", op.page(func(ctx context.Context, s site) error {
			page, err := s.load(ctx, "letters", nil, deadClass, "</html>")
			if incomplete.MatchString(page) {
				return errors.New("the list is incomplete")
			}
			return err
		})},
		{"page: lookup", op.page(shows("find?q="+dead, "the bank returned"))},
		{"page: configuration", op.page(shows("configuration", op.Topic))},
		{"page: confirm 200 keys", op.page(func(ctx context.Context, s site) error {
			_, err := confirmMarkDone(ctx, s, chosen)
			return err
		})},

		{"page: confirm and change them", op.page(func(ctx context.Context, s site) error {
			return op.markDone(ctx, s, chosen)
		})},
		{"mark-done", op.command(0, says(`\b1 of 1 `), change("mark-done", retrying[0].ID)...)},
		{"release", op.command(0, says(`\b1 of 1 `), change("release", running)...)},
		{"forget", op.command(0, says(`\b1 of 1 `), change("forget", done, "--force")...)},
		{"dismiss a tenth", op.command(0, says(`\b%d of %[1]d `, tenth), withError("dismiss", toDismiss)...)},
		{"replay a tenth", op.command(0, says(`\b%d of %[1]d `, tenth), withError("replay", toReplay)...)},
	}
}

// pageOfKeys is how many keys a page of the web UI lists.
const pageOfKeys = 200

// says returns a check that a command's output matches a regular expression.
func says(format string, args ...any) func([]byte) bool {
	return regexp.MustCompile(fmt.Sprintf(format, args...)).Match
}

// incomplete matches how the tool says that it could not read a source, such as the broker.
var incomplete = regexp.MustCompile(`the results are incomplete|(messages|letters) may be missing( here)?:`)

// finds is like says, and also checks that every source was read. Exit code 1 does not tell that.
func finds(format string, args ...any) func([]byte) bool {
	found := says(format, args...)
	return func(output []byte) bool { return found(output) && !incomplete.Match(output) }
}

// lists returns a check that a command's output has n keys.
func lists(n int) func([]byte) bool {
	return func(output []byte) bool { return bytes.Count(output, []byte("::order-")) == n }
}

// shows returns a visit of one page, which must have the wanted text.
func shows(path, want string) func(context.Context, site) error {
	return func(ctx context.Context, s site) error {
		_, err := s.load(ctx, path, nil, want, "</html>")
		return err
	}
}

var hiddenField = regexp.MustCompile(`type="hidden" name="(\w+)" value="(.*?)"`)

// confirmMarkDone opens the page that asks whether to mark keys as done, and returns its form.
func confirmMarkDone(ctx context.Context, s site, keys []store.Key) (url.Values, error) {
	selection := url.Values{"action": {"mark-done"}}
	for _, k := range keys {
		selection.Add("key", k.String())
	}
	page, err := s.load(ctx, "confirm", selection, keys[len(keys)-1].ID, "</html>")
	form := url.Values{"reason": {"benchmark"}}
	for _, field := range hiddenField.FindAllStringSubmatch(page, -1) {
		form.Add(field[1], html.UnescapeString(field[2]))
	}
	return form, err
}

// markDone marks keys as done in the web UI. It waits for the records, because the change may outlast its request.
func (op *operator) markDone(ctx context.Context, s site, keys []store.Key) error {
	form, err := confirmMarkDone(ctx, s, keys)
	if err != nil {
		return err
	}
	if _, err := s.load(ctx, "change", form, "</html>"); err != nil {
		return err
	}
	for _, k := range keys {
		err := until(ctx, func() (bool, error) {
			r, err := op.records.Get(ctx, k)
			return r.Status == store.StatusDone, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
