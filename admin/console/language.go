package console

import (
	"cmp"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/masking"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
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

func (l language) funcs() template.FuncMap {
	return template.FuncMap{
		"t": l.text, "word": l.word, "phrases": errorTranslators[l].Replace, "span": l.span, "number": number,
		"time": localtime.Format, "shortTime": shortTime, "zone": localtime.Zone,
		"lang":     func() language { return l },
		"percent":  func(ratio float64) string { return fmt.Sprintf("%.0f %%", 100*ratio) },
		"has":      func(gauges map[string]float64, name string) bool { _, ok := gauges[name]; return ok },
		"full":     func(ratio float64) bool { return ratio >= settings.FilterAlarm },
		"button":   func(a ops.Action) string { return l.word(buttons[a]) },
		"splitKey": splitKey, "join": strings.Join,
		"class": l.class,
	}
}

// text formats the English or the Chinese text. Templates pass both, so that no translation is forgotten.
func (l language) text(en, zh string, args ...any) string {
	if l == chinese {
		return fmt.Sprintf(zh, args...)
	}
	return fmt.Sprintf(en, args...)
}

// word translates a text that comes from Go code. Texts without a translation, such as server errors, stay English.
func (l language) word(v any) string {
	en := fmt.Sprint(v)
	if zh := cmp.Or(words[en], whyBlocked[en]); zh != "" && l == chinese {
		return zh
	}
	if _, isError := v.(error); isError {
		return errorTranslators[l].Replace(en)
	}
	return en
}

func (l language) span(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return l.text("%d s", "%d 秒", d/time.Second)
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

// splitKey returns the name of a key in two parts: up to its last colon, and the business key.
func splitKey(name string) [2]string {
	at := strings.LastIndexByte(name, ':') + 1
	return [2]string{name[:at], name[at:]}
}

var buttons = map[ops.Action]string{
	ops.Replay: "Run again", ops.Release: "Release", ops.MarkDone: "Mark as done", ops.Forget: "Forget",
	ops.Dismiss: "Dismiss",
}

// whyBlocked translates the reasons why a message blocks its queue.
var whyBlocked = map[string]string{
	status.WhyRunning:    "处理函数仍在执行，或在等待被占用的幂等键",
	status.WhyCanceled:   "已请求转入死信队列，但处理函数还没有返回",
	status.WhyFails:      "处理函数执行失败",
	status.WhyNoKey:      "消息没有业务键",
	status.WhyCannotRun:  "消息无法解码、算不出指纹，或它的 Topic 没有处理函数",
	status.WhyBusy:       "幂等键被另一个处理函数占用",
	status.WhyCorrupt:    "幂等键的记录已损坏",
	status.WhyDeferred:   "消息被存储、Verifier 或处理函数延后",
	status.WhyPublishing: "死信还没有发送并记录成功",
}

var words = map[string]string{
	"Run again": "重新执行", "Release": "释放", "Mark as done": "标记为已完成", "Forget": "删除记录", "Dismiss": "忽略",
	"absent": "无记录", "running": "消费中", "retrying": "待重试", "done": "已完成", "dead": "死信", "corrupt": "已损坏",
	"dismissed": "已忽略",
	"finished":  "已完成", "outcome unknown": "是否成功未知", "result lost": "已执行，结果丢失", "damaged": "步骤记录已损坏",

	ops.StalledSilent:   "消费者不再上报状态，可能连不上存储，也可能已卡死或崩溃",
	ops.StalledStore:    "消费者在等待存储",
	ops.StalledHandlers: "处理函数卡住了，比如在等锁",
	ops.StalledBehind:   "前面有一条消息仍在消费中或待重试",
	ops.StalledClosed:   "消息所在的队列不允许消费者读取",
	ops.StalledUnknown:  "没有消费者开始处理这些消息",

	ops.Absent.NextDelivery():  "会正常消费",
	ops.Running.NextDelivery(): "会等待本次消费结束",
	ops.Done.NextDelivery():    "会被去重，不再执行",
	ops.Dead.NextDelivery():    "不会自动投递：消息已进入死信队列，请重新执行或让生产者重发",
	ops.Corrupt.NextDelivery(): "不会执行，需要先删除这条记录",

	ops.Dismissed.NextDelivery(): "不会自动投递：死信已被忽略；同一幂等键的新消息仍会执行",

	"will run as long as consumers are in shadow mode":             "在消费者处于影子模式期间仍会执行",
	"will be skipped, or is a conflict if its fingerprint differs": "会被去重（指纹不同则视为冲突）",

	"depends on the sharding function, because the key has records on several shards": "取决于分库函数：该幂等键在多个分库里都有记录",

	ops.CachedDone.NextDelivery():        "会被去重：缓存中该幂等键仍是已完成，请强制删除记录或强制重新执行",
	ops.CachedUnreachable.NextDelivery(): "可能被去重：该幂等键未完成，但缓存无响应",
	ops.CachedInMemory.NextDelivery():    "在消费者重启或 store.layered.retention 到期之前可能被去重",

	ops.Forget.Effect(): "去重记录会被删除，已完成的记录只有强制执行才会删除。" +
		"即使业务已经处理过，下一条消息也会再次执行。" + sameStepKey,
	ops.Release.Effect():  "释放后，下一条消息可以立即执行。正在运行的处理函数会被取消（用 Wrap 包装的回调除外），但两者可能并发。",
	ops.MarkDone.Effect(): "这些幂等键会被标记为已完成。即使业务从未执行，后续消息也会被去重。",
	ops.Replay.Effect(): "消息会经 Broker 重新投递给本消费者组。已完成的幂等键只有强制执行才会再次执行，届时整个处理函数都会重做。" +
		sameStepKey,
	ops.Dismiss.Effect(): "这些死信会从列表中移除，不会执行。消息仍留在死信队列中，同一业务键的新消息仍会执行。",

	ops.Forget.EffectOnSteps():   "已完成的步骤也会重新执行。",
	ops.Release.EffectOnSteps():  "已完成的步骤会保留，不再执行。",
	ops.MarkDone.EffectOnSteps(): "已保存的步骤会被删除，剩余步骤不再执行。",
	ops.Replay.EffectOnSteps():   "待重试和死信状态的幂等键会跳过已完成的步骤。",
	ops.Dismiss.EffectOnSteps():  "已保存的步骤会保留。",

	masking.LookAlike: "错误文本中的 # 隐去了具体的值，不同的原因可能看起来一样。请先到消费者的日志里核对完整的错误。",

	"has no readable key":                          "无法读取业务键",
	"may differ from another message with its key": "内容可能与同一幂等键的其他消息不同",
	"not in the dead-letter queue":                 "不在死信队列中",
	"not listed by a consumer, so it may have run": "消费者没有登记这条死信，可能已经执行过",

	"a dead letter that is running again": "死信已重新投递，正在消费",
	"a dead letter that is being retried": "死信已重新投递，正在重试",

	"a dead letter that was sent again":                                            "死信已重新发送",
	"a dead letter that was sent again, and has not run yet":                       "死信已重新发送，尚未执行",
	"a dead letter that was sent again, and may have run without leaving a record": "死信已重新发送，可能执行过但没有记录",

	"not yet run":                           "尚未执行",
	"not yet run as far as the store knows": "存储里还没有执行记录",
	"consumed from the broker without leaving a record, so it may have run": "已被取走但没有留下记录，可能已经执行过",

	"a consumer is running it: wait for it to finish, or release it first": "正在消费中，请等待消费结束或先释放",

	errNotBlocked.Error():  "这条消息已不在阻塞列表中，本次未做任何修改",
	errOneKey.Error():      "此操作每次只能针对一个幂等键",
	errBusy.Error():        "其他查找正在进行，请刷新页面",
	errReadOnly.Error():    "你只有只读权限",
	errStale.Error():       "这些幂等键的状态已经变化，本次未做任何修改，请刷新后重试",
	ops.ErrChanged.Error(): "记录已经变化，请刷新后重试",
}

const sameStepKey = "传给下游的幂等键不会改变，下游见过它们就会跳过这次调用，退款之后也是如此。"
