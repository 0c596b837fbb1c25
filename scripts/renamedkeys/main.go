// Renamedkeys finds the keys whose names were escaped differently by a build with Go 1.26 or older. It reads the output
// of that build's "dedupctl ls -o json", and prints the current names of those keys. CHANGELOG.md has the upgrade step.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/url"
	"os"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(in io.Reader, out io.Writer) error {
	decoder := json.NewDecoder(in)
	for {
		var entry struct{ Key, Status string }
		err := decoder.Decode(&entry)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("the input must be the output of dedupctl ls -o json, in UTF-8: %w", err)
		}
		name, err := currentName(entry.Key)
		if err != nil {
			return err
		}
		if name == entry.Key {
			continue
		}
		if entry.Status != "done" {
			return fmt.Errorf("the key %s is %s; finish it with the old version, and list only done keys", name, entry.Status)
		}
		if _, err := fmt.Fprintln(out, name); err != nil {
			return err
		}
	}
}

func currentName(name string) (string, error) {
	parts := strings.Split(name, ":")
	if len(parts) != 4 {
		return "", fmt.Errorf("the key %q must have the form application:topic:tag:id", name)
	}
	for i, part := range parts {
		var err error
		if parts[i], err = url.PathUnescape(part); err != nil {
			return "", fmt.Errorf("the key %q: %w", name, err)
		}
	}
	var r store.Record
	r.Key, r.Hashed = store.Key{Application: parts[0], Topic: parts[1], Tag: parts[2], ID: parts[3]}.Unbounded()
	return r.Locator().String(), nil
}
