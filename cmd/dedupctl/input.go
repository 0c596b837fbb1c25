package main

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

// read returns the content of a file, or of the standard input for "-".
func (t *tool) read(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(t.stdin)
	}
	return os.ReadFile(file)
}

// readBody reads a message's body. It keeps a byte order mark, because the body may be binary, and because a
// consumer sees the mark too.
func (t *tool) readBody(file string) ([]byte, error) {
	body, err := t.read(file)
	if !bytes.Equal(body, textfile.Decode(body)) {
		t.warn(errors.New("the file starts with a byte order mark, which is kept as part of the body; if your editor " +
			"or shell added it, save the file as UTF-8 without BOM"))
	}
	return body, err
}

// ask prompts at a terminal and reports whether the user answers yes.
func (t *tool) ask(ctx context.Context, question string) bool {
	if !isTerminal(t.stdin) {
		return false
	}
	fmt.Fprintf(t.stderr, "%s? [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // reading cannot be canceled, so this goroutine may last until the program exits
		line, _ := bufio.NewReader(t.stdin).ReadString('\n') // a read error counts as "no"
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		return line == "y" || line == "yes"
	case <-ctx.Done():
		return false
	}
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
