// Command gate checks the repository rules that golangci-lint does not cover. Run it in the root folder:
//
//   - api.txt lists the exported names and methods.
//   - options.txt lists the option fields, configuration keys, flags and metrics.
//   - The public API exposes no internal or unexported type.
//   - The tests, files and headings that Markdown files cite exist, and so do the pages that other files cite.
//   - The code in README.md and docs compiles, each page has a Chinese translation, and the table of settings
//     matches package config.
//
// With -write it first regenerates api.txt, options.txt and the tables of settings. It prints one finding per line,
// and exits 1 if there are findings or a check could not run.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
)

func main() {
	write := flag.Bool("write", false, "regenerate api.txt, options.txt and the tables of settings first")
	flag.Parse()
	var errs []error
	if *write {
		errs = append(errs, writeAPI("."), writeOptions("."), writeSettings("."))
	}
	for _, check := range []func(dir string) ([]string, error){
		checkAPI, checkHiddenTypes, checkLinks, checkOptions, checkPages,
	} {
		findings, err := check(".")
		errs = append(errs, err)
		for _, finding := range findings {
			errs = append(errs, errors.New(finding))
		}
	}
	if err := errors.Join(errs...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
