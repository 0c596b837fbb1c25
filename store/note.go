package store

import (
	"context"
	"fmt"
	"regexp"
	"time"
)

// MaxMetadata is the longest Text of a [Note], in bytes.
const MaxMetadata = 16000

// Noter is a Store that keeps short texts for operators beside its records, such as the counts of a
// consumer, and the key setting with which a listener has written its records. Scans do not list them.
type Noter interface {
	// PutMetadata saves the notes. Each replaces the one with the same Board and Name. After an error some
	// may be saved; the call can be repeated.
	PutMetadata(ctx context.Context, notes []Metadata) error

	// GetMetadata returns the notes of the boards that have not expired, in any order. It changes nothing.
	// Pass a thousand boards at most, each only once.
	GetMetadata(ctx context.Context, boards []string) ([]Metadata, error)
}

// Metadata is a text on a board. A board is a group of notes that are read together.
type Metadata struct {
	Group     string        // any bytes, but not none
	Name      string        // 1 to 64 lower-case letters and digits
	Text      string        // up to MaxMetadata bytes
	Retention time.Duration // for PutMetadata: how long the note lasts
	Age       time.Duration // from Notes: how long ago it was posted, by the store's clock
}

var noteName = regexp.MustCompile(`^[a-z0-9]{1,64}$`)

// ValidateMetadata checks the argument of PutMetadata. Its errors wrap [ErrInvalid].
func ValidateMetadata(notes []Metadata) error {
	for _, n := range notes {
		switch {
		case n.Group == "":
			return fmt.Errorf("%w: Metadata.Group is empty", ErrInvalid)
		case !noteName.MatchString(n.Name):
			return fmt.Errorf("%w: Metadata.Name is %.70q, want 1 to 64 lower-case letters and digits", ErrInvalid, n.Name)
		case len(n.Text) > MaxMetadata:
			return fmt.Errorf("%w: Metadata.Text has %d bytes, want up to %d", ErrInvalid, len(n.Text), MaxMetadata)
		}
		if err := checkDuration("Metadata.Retention", n.Retention); err != nil {
			return err
		}
	}
	return nil
}
