package configfile

import (
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
)

// Loaded lists the secret files that a section of the configuration was loaded from. A section embeds it under a
// private name, which makes it a [Section] and adds nothing to the public API.
type Loaded struct{ first *file }

func (l *Loaded) files() *Loaded { return l }

// Section is a pointer to a struct that embeds [Loaded].
type Section interface{ files() *Loaded }

// file is a secret file as it was loaded. It never changes, because copies of a section share it.
type file struct {
	key      string  // such as store.redis.password_file
	path     string  // the value of that key
	absolute string  // still valid if the program changes its working directory
	text     *string // a pointer, so that no verb of package fmt prints the secret
	next     *file
}

// Remember records that text was loaded from path, which the configuration key names.
func Remember(s Section, key, path, text string) {
	f := &file{key: key, path: path, absolute: path, text: &text, next: s.files().first}
	absolute, err := filepath.Abs(path)
	if err == nil && filepath.IsLocal(path) { // Abs resolves ".." incorrectly behind a symbolic link.
		f.absolute = absolute
	}
	s.files().first = f
}

// Finder returns the password in a file's text. It returns false if the text is not for the same server and account.
type Finder func(text string) (password string, ok bool)

// WholeText is the Finder for a file that holds only a password.
func WholeText(text string) (string, bool) { return text, true }

// Follow returns a function that gives the password for a new connection, and is safe for concurrent use. If the
// password was loaded from path, the function rereads that file on each call, and follows is true. Otherwise something
// has overridden the file, or there is none, and the function always returns password.
func Follow(s Section, path, password string, find Finder) (current func() string, follows bool) {
	for f := s.files().first; f != nil; f = f.next {
		if loaded, ok := find(*f.text); f.path == path && ok && loaded == password {
			return (&follower{file: f, find: find, password: password}).current, true
		}
	}
	return func() string { return password }, false
}

// follower keeps the last password that it has found in a file.
type follower struct {
	file *file
	find Finder

	mu       sync.Mutex // guards the fields below, and is held while reading, so that an older read cannot win
	password string
	problem  string // of the last read, which has been logged; empty after a success
}

var errOtherDSN = errors.New("more than the password has changed; undo that, or restart the process to apply it")

func (f *follower) current() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	password, err := f.read()
	if err != nil {
		if err.Error() != f.problem {
			slog.Warn("dedup: " + f.file.key + ": " + err.Error() + "; new connections still use the previous value")
		}
		f.problem = err.Error()
		return f.password
	}
	if password != f.password {
		slog.Info("dedup: " + f.file.key + ": new connections use the changed password")
	}
	f.password = password
	f.problem = ""
	return password
}

func (f *follower) read() (string, error) {
	text, err := ReadSecret(f.file.absolute)
	if err != nil {
		return "", err
	}
	password, ok := f.find(text)
	if !ok {
		return "", errOtherDSN
	}
	if password == "" && f.password != "" { // The file may be half written.
		return "", errors.New("the DSN has no password")
	}
	return password, nil
}
