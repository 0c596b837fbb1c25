// Command gate checks the rules of this repository that golangci-lint does not know. Run it in the root folder:
//
//	go run ./scripts/gate                 all checks
//	go run ./scripts/gate api [-write]    api.txt lists the exported names, and there are not too many
//	go run ./scripts/gate links           the tests, files and headings that Markdown files cite exist
//	go run ./scripts/gate pages [-write]  the code in README.md and docs compiles, each page has a Chinese
//	                                      translation, and the table of settings matches package config
//
// With -write it first regenerates api.txt or the tables of settings. It prints one finding per line,
// and exits 1 if there are findings and 2 if a check could not run.
package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

// A check examines the repository in dir and returns one line for each finding.
type check func(dir string) ([]string, error)

var checks = map[string]check{"api": checkAPI, "links": checkLinks, "pages": checkPages}

// writers maps a check's name to the function that regenerates its files, such as api.txt, for the flag -write.
var writers = map[string]func(dir string) error{"api": writeAPI, "pages": writeSettings}

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, out, errs io.Writer) int {
	names := slices.Sorted(maps.Keys(checks))
	if len(args) > 0 {
		names = args[:1]
	}
	write := len(args) == 2 && args[1] == "-write" && writers[args[0]] != nil
	if checks[names[0]] == nil || len(args) > 1 && !write {
		fmt.Fprintln(errs, "usage: go run ./scripts/gate [api [-write] | links | pages [-write]]")
		return 2
	}
	if write {
		if err := writers[args[0]]("."); err != nil {
			fmt.Fprintln(errs, "gate:", err)
			return 2
		}
	}
	return report(names, out, errs)
}

// report runs the named checks, prints their findings and returns the exit code.
func report(names []string, out, errs io.Writer) int {
	code := 0
	for _, name := range names {
		findings, err := checks[name](".")
		if err != nil {
			fmt.Fprintf(errs, "gate: %s: %v\n", name, err)
			return 2
		}
		for _, f := range findings {
			fmt.Fprintf(out, "%s: %s\n", name, f)
			code = 1
		}
	}
	return code
}
