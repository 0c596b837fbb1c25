// Package masking has what dedupctl and the web UI tell operators about the masked values in saved error texts.
package masking

import (
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// Warning returns what to say before an action gives up several entries with a masked value, or else nil.
func Warning(action ops.Action, entries []ops.Entry) catalog.Text {
	givesUp := action == ops.Dismiss || action == ops.MarkDone
	isMasked := func(e ops.Entry) bool { return strings.Contains(e.ErrorText, errortext.Placeholder) }
	if givesUp && len(entries) > 1 && slices.ContainsFunc(entries, isMasked) {
		return catalog.LookAlike
	}
	return nil
}

// HasValue reports whether a text has a value that saved errors lack, as a text from the log may. Tools do not select
// by its masked form, because that also matches the errors of other customers.
func HasValue(text string) bool { return errortext.Masked(text) != errortext.Of(text) }
