package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
)

// version is set with -ldflags "-X main.version=v1.2.3" by builds from a clone, such as those of a release.
// It stays empty with "go install …@VERSION", which records the version in the build information.
var version string

func newVersionCommand(t *cli.Tool) *cobra.Command {
	return cli.NewVerb("version", "Print the version", func(context.Context, []string) error {
		_, err := fmt.Fprintln(t.Stdout, versionLine())
		return err
	})
}

// versionLine returns a line such as "dedupctl v0.1.0 go1.27.0 linux/amd64".
func versionLine() string {
	recorded := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		recorded = info.Main.Version
	}
	return fmt.Sprintf("dedupctl %s %s %s/%s",
		cmp.Or(version, recorded, "(devel)"), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
