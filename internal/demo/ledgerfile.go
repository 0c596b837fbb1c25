package demo

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
)

// ledgerFile saves the charges in a file, so that a killed demo can be resumed. Each line is "charged ORDER",
// written by the handler, or "recorded ORDER", written once the store has recorded the order as done.
type ledgerFile struct {
	file     *os.File
	charged  map[string]int  // how often earlier processes charged each order
	recorded map[string]bool // the orders that earlier processes recorded as done
}

// Each line of the ledger file starts with one of these words.
const (
	charged  = "charged"
	recorded = "recorded"
)

// openLedgerFile opens or creates the ledger file and reads the lines of earlier processes.
func openLedgerFile(path string) (*ledgerFile, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	f := &ledgerFile{file: file, charged: map[string]int{}, recorded: map[string]bool{}}
	if err := f.read(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return f, nil
}

func (f *ledgerFile) read() error {
	lines := bufio.NewScanner(f.file)
	for lines.Scan() {
		switch word, order, _ := strings.Cut(lines.Text(), " "); word {
		case charged:
			f.charged[order]++
		case recorded:
			f.recorded[order] = true
		default:
			return fmt.Errorf("%s is not the ledger of a demo", f.file.Name())
		}
	}
	return lines.Err()
}

// write appends a line in one system call, so that a killed process never leaves half a line.
func (f *ledgerFile) write(word, order string) error {
	_, err := f.file.WriteString(word + " " + order + "\n")
	return err
}

// String summarises the work of earlier processes. Orders that were charged but not recorded will be charged
// again.
func (f *ledgerFile) String() string {
	open := 0
	for order := range f.charged {
		if !f.recorded[order] {
			open++
		}
	}
	return fmt.Sprintf("%d orders were charged and recorded before, %d charged only", len(f.recorded), open)
}
