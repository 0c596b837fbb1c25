// Package configfile reads the files of a configuration, and rereads those that hold a password, so that it can rotate.
// Package config calls [Remember] for each secret that it loads, and the code that creates a client calls [Follow].
// Nothing watches a file: open connections keep the password that they logged in with.
package configfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
)

// maxSecret is the size limit of a file that holds a secret, in bytes.
const maxSecret = 64 << 10

// Read returns the text of a regular file of at most limit bytes. It rejects devices and pipes, because opening or
// reading them can block forever.
func Read(file string, limit int64) ([]byte, error) {
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, withoutPath(err)
	}
	defer func() { _ = f.Close() }() // it was only read
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = fmt.Errorf("larger than %d bytes", limit)
	}
	return textfile.Decode(data), withoutPath(err)
}

// ReadSecret returns the text of a file without its final line breaks. An empty text is an error.
func ReadSecret(file string) (string, error) {
	data, err := Read(file, maxSecret)
	if err != nil {
		return "", err
	}
	text := strings.TrimRight(string(data), "\r\n")
	if text == "" {
		return "", errors.New("the file is empty")
	}
	return text, nil
}

// withoutPath removes the file name from a file error, because the problem's message already shows the name.
func withoutPath(err error) error {
	if path, ok := errors.AsType[*os.PathError](err); ok {
		return path.Err
	}
	return err
}
