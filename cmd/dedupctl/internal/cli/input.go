package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
)

// Read returns the content of a file, or of the standard input for "-".
func (t *Tool) Read(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(t.Stdin)
	}
	return os.ReadFile(file)
}

// ReadBody reads a message's body. It keeps a byte order mark, because the body may be binary, and because a
// consumer sees the mark too.
func (t *Tool) ReadBody(file string) ([]byte, error) {
	body, err := t.Read(file)
	if !bytes.Equal(body, textfile.Decode(body)) {
		t.Warn(errors.New("the file starts with a byte order mark, which is kept as part of the body; if your editor " +
			"or shell added it, save the file as UTF-8 without BOM"))
	}
	return body, err
}

// Ask prompts at a terminal and reports whether the user answers yes.
func (t *Tool) Ask(ctx context.Context, question string) bool {
	if !IsTerminal(t.Stdin) {
		return false
	}
	fmt.Fprintf(t.Stderr, "%s? [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // reading cannot be canceled, so this goroutine may last until the program exits
		line, _ := bufio.NewReader(t.Stdin).ReadString('\n') // a read error counts as "no"
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		return line == "y" || line == "yes"
	case <-ctx.Done():
		return false
	}
}

// IsTerminal reports whether a reader or a writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
