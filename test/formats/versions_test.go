// Package formats tests that this version reads what earlier versions have saved. In testdata, format-1 has the data of
// commit beb1ae27, the oldest that must stay readable, and format-2 that of commit e61819a1. Every other folder has the
// data of one release. Never change those files: a test that fails here shows that an upgrade would repeat or lose
// work.
//
// To add the folder of a new release, run this with Redis, MariaDB and PostgreSQL:
//
//	go test ./test/formats -write v0.2.0
//
// RELEASING.md says how to save the data of a commit without a tag.
package formats

import (
	"encoding/binary"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var write = flag.String("write", "", "save the data of this version, such as v0.2.0, in a new folder of testdata")

var quiet = slog.New(slog.DiscardHandler)

func TestMain(m *testing.M) {
	flag.Parse()
	if *write == "" {
		os.Exit(m.Run())
	}
	folder := filepath.Join("testdata", *write)
	if !regexp.MustCompile(`^(v\d+\.\d+\.\d+|format-\d+)$`).MatchString(*write) {
		fmt.Fprintf(os.Stderr, "-write is %q, want a name such as v0.2.0 or format-3\n", *write)
		os.Exit(2)
	}
	if err := os.Mkdir(folder, 0o755); err != nil {
		fmt.Fprintln(os.Stderr, "-write needs a new folder, because the data of a release never changes:", err)
		os.Exit(2)
	}
	os.Setenv("DEDUP_TEST_STRICT", "1") // Fail if a server is missing, so that no file is left out.
	code := m.Run()
	if code != 0 {
		os.RemoveAll(folder)
	}
	os.Exit(code)
}

var addedInFormat2 = []string{"identities.txt", "kafka.txt"}

// inFormat1 reports whether the test reads the oldest folder, which lacks the data of later cases.
func inFormat1(t *testing.T) bool { return slices.Contains(strings.Split(t.Name(), "/"), "format-1") }

// inEveryVersion passes the named file of each folder to read. With -write, it first saves the result of produce as
// the file of the new release.
func inEveryVersion(t *testing.T, name string, produce func(*testing.T) string, read func(*testing.T, string)) {
	if *write != "" {
		must(t, os.WriteFile(filepath.Join("testdata", *write, name), []byte(produce(t)), 0o644))
	}
	folders, err := filepath.Glob(filepath.Join("testdata", "*"))
	if len(folders) == 0 {
		t.Fatalf("got no folder in testdata (%v), want format-1, format-2 and one for each release", err)
	}
	for _, folder := range folders {
		if filepath.Base(folder) == "format-1" && slices.Contains(addedInFormat2, name) {
			continue
		}
		t.Run(filepath.Base(folder), func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join(folder, name))
			must(t, err)
			read(t, string(text))
		})
	}
}

// The files have placeholders for points in time, so that their records never expire. <ms+N> stands for the Unix time
// in N milliseconds, as decimal digits. <s+N> stands for the Unix time in N seconds, as four big-endian bytes.
var (
	placeholder = regexp.MustCompile(`<(ms|s)([+-]\d+)>`)
	unixMillis  = regexp.MustCompile(`\b\d{13}\b`)
)

// relativeTimes replaces the Unix times in milliseconds with placeholders.
func relativeTimes(text string, now time.Time) string {
	return unixMillis.ReplaceAllStringFunc(text, func(digits string) string {
		at, _ := strconv.ParseInt(digits, 10, 64) // The pattern matches only numbers.
		return fmt.Sprintf("<ms%+d>", at-now.UnixMilli())
	})
}

// absoluteTimes replaces the placeholders with times.
func absoluteTimes(text string, now time.Time) string {
	return placeholder.ReplaceAllStringFunc(text, func(match string) string {
		parts := placeholder.FindStringSubmatch(match)
		n, _ := strconv.ParseInt(parts[2], 10, 64) // The pattern matches only numbers.
		if parts[1] == "s" {
			return string(binary.BigEndian.AppendUint32(nil, uint32(now.Unix()+n)))
		}
		return strconv.FormatInt(now.UnixMilli()+n, 10)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect compares the printed form of a value.
func expect(t *testing.T, what string, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("%s: got %s, want %s", what, text, want)
	}
}
