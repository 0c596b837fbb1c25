package oncall

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
)

// serveCommand is "dedupctl serve".
type serveCommand struct {
	address, passwordFile string
	writes                bool
}

// NewServeCommand returns "dedupctl serve".
func NewServeCommand(t *cli.Tool) *cobra.Command {
	var p serveCommand
	c, op := newCommand(t, command{
		use: "serve", short: "Serve the web UI",
		run: p.run, checksSettings: true, noVerbose: true,
	})
	c.Flags().StringVar(&p.address, "listen", "127.0.0.1:8080", "`HOST:PORT`; there is no TLS: use a tunnel or a proxy")
	c.Flags().StringVar(&p.passwordFile, "password-file", "",
		"`FILE` containing the web UI's password; visitors choose any name (default: print a generated one)")
	c.Flags().BoolVar(&p.writes, "allow-changes", false, "let visitors change records")
	c.Flags().Lookup("output").Hidden = true
	op.changeLogFlag(c)
	return c
}

func (p *serveCommand) run(ctx context.Context, op *operator, _ []string) error {
	password, err := p.password()
	if err != nil {
		return err
	}
	o := console.Options{ShowBodies: true}
	if p.writes {
		o.Authorize = func(r *http.Request) string { name, _, _ := r.BasicAuth(); return name }
	}
	if p.writes && op.session.Unread != nil {
		return op.session.Unread
	}
	if p.writes && op.session.Application == "" {
		return errNoApplication
	}
	page, err := newSite(ctx, op, o)
	if err != nil {
		return err
	}
	defer page.close()
	log := cli.NewLogger(op.Stderr, op.session.Config.Log.Format, slog.LevelWarn)
	probes := consumer.Probes(func() bool { return ctx.Err() == nil })
	serving, endRequests := context.WithCancel(context.WithoutCancel(ctx)) // The page shows changes until they end.
	defer endRequests()
	address, stop, err := cli.Listen(serving, p.address, cli.WithProbes(probes, newLogin(password, log, page)))
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if p.passwordFile == "" {
		fmt.Fprintln(op.Stderr, "dedupctl: log in with any name and the password", password)
	}
	fmt.Fprintf(op.Stderr, "dedupctl: the page is at http://%s/\n", address)
	page.follow(ctx)
	page.finishChanges(op.Stderr)
	endRequests()
	return stop()
}

const minPassword = 12

// password returns the password in the file, or a random one if no file is given.
func (p *serveCommand) password() (string, error) {
	if p.passwordFile == "" {
		return rand.Text(), nil
	}
	text, err := os.ReadFile(p.passwordFile)
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}
	if password := strings.TrimSpace(string(textfile.Decode(text))); len(password) >= minPassword {
		return password, nil
	}
	return "", cli.UsageError(
		fmt.Sprintf("--password-file: the password must be at least %d characters long", minPassword))
}
