package console

import (
	"cmp"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

type language string

const (
	english language = "en"
	chinese language = "zh"
)

func languageOf(r *http.Request) language {
	if strings.HasPrefix(cmp.Or(r.Form.Get("lang"), r.Header.Get("Accept-Language")), string(chinese)) {
		return chinese
	}
	return english
}

func (l language) other() language {
	if l == english {
		return chinese
	}
	return english
}

func (l language) wording() catalog.Wording {
	if l == chinese {
		return catalog.Chinese
	}
	return catalog.English
}

func (l language) funcs() template.FuncMap {
	return template.FuncMap{
		"t": l.text, "word": l.word, "span": l.span, "number": number,
		"time": localtime.Format, "shortTime": shortTime, "zone": localtime.Zone,
		"lang":     func() language { return l },
		"percent":  func(ratio float64) string { return fmt.Sprintf("%.0f %%", 100*ratio) },
		"has":      func(gauges map[string]float64, name string) bool { _, ok := gauges[name]; return ok },
		"full":     func(ratio float64) bool { return ratio >= settings.FilterAlarm },
		"splitKey": splitKey, "join": strings.Join,
		"class": l.class, "button": l.button, "failedServer": ops.FailedServer, "statusAfter": statusAfter,
	}
}

// text formats the English or the Chinese text. Templates pass both, so that no translation is forgotten.
func (l language) text(en, zh string, args ...any) string {
	for i, arg := range args {
		if err, ok := arg.(error); ok {
			args[i] = l.wording().Text(err)
		}
	}
	if l == chinese {
		return fmt.Sprintf(zh, args...)
	}
	return fmt.Sprintf(en, args...)
}

// word shows an error, a code of the catalog, a status, or the reason why a queue is blocked.
func (l language) word(v any) string {
	if _, isError := v.(error); !isError {
		v = catalog.Word(fmt.Sprint(v))
	}
	return l.text("%v", "%v", v)
}

func (l language) button(a ops.Action) string {
	return map[ops.Action]string{
		ops.Replay:   l.text("Run again", "重新执行"),
		ops.Release:  l.text("Release", "释放"),
		ops.MarkDone: l.text("Mark as done", "标记为已完成"),
		ops.Forget:   l.text("Forget", "删除记录"),
		ops.Dismiss:  l.text("Dismiss", "忽略"),
	}[a]
}

func (l language) span(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return l.text("%d s", "%d 秒", max(d, 0)/time.Second) // The clocks of two machines may differ.
	case d < 2*time.Hour:
		return l.text("%d min", "%d 分钟", d/time.Minute)
	}
	return l.text("%d h", "%d 小时", d/time.Hour)
}

// shortTime formats a time for a table whose heading shows the zone.
func shortTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return localtime.Of(t).Format("01-02 15:04:05")
}

// number formats a count with commas between thousands.
func number(n any) string {
	if f, ok := n.(float64); ok {
		n = int64(f)
	}
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// keyName is the name of a key in a link.
type keyName struct {
	Name      string // as in store.Key.String
	Prefix    string // up to the last colon
	ID        string // the business key
	Unescaped bool   // ID differs from the end of Name, so Prefix and ID together are not a valid name
}

// splitKey divides the name of a key. The business key is shown as the user knows it, unless it is a digest or has
// characters that cannot be seen.
func splitKey(name string) keyName {
	at := strings.LastIndexByte(name, ':') + 1
	n := keyName{Name: name, Prefix: name[:at], ID: name[at:]}
	k, err := store.ParseKey(name)
	if err == nil && k.ID != n.ID && printable.Is(k.ID) && printable.Trim(k.ID) == k.ID {
		n.ID = k.ID
		n.Unescaped = true
	}
	return n
}
