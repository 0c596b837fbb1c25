package catalog

import (
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// This file translates values of the library, which must not import the catalog.

// Invalid returns an error that wraps [store.ErrInvalid] and the reason. The web UI shows only the reason.
func Invalid(reason error) error { return invalidBecause.With(reason, store.ErrInvalid) }

var invalidBecause = &Code{en: store.ErrInvalid.Error() + ": $1", ui: "$1", zh: "$1"}

var (
	invalid      = &Code{en: store.ErrInvalid.Error(), zh: "参数无效"}
	unsupported  = &Code{en: errors.ErrUnsupported.Error(), zh: "不支持此操作"}
	incomplete   = &Code{en: inspect.ErrIncomplete.Error(), zh: "部分数据无法读取"}
	shardsUnseen = &Code{en: contract.ErrShardUnseen.Error(), zh: "部分分库无法读取"}
	notListed    = &Code{
		en: status.ErrNotListed.Error(),
		zh: "这条消息的业务键或指纹由 Go 函数计算，而且没有记录下来：请在服务内重放（见 docs/zh/dedupctl.md），或忽略它",
	}
)

// codeOf returns the code of one of the library's errors, and any other error unchanged.
func codeOf(err error) error {
	//nolint:errorlint // A wrapper has its own text.
	if e, ok := err.(contract.GroupError); ok && codeWith(e.Reason) != nil {
		return codeWith(e.Reason).With(e.Group, e.Topic)
	}
	//nolint:errorlint // As above.
	switch err {
	case store.ErrInvalid:
		return invalid
	case errors.ErrUnsupported:
		return unsupported
	case inspect.ErrIncomplete:
		return incomplete
	case contract.ErrShardUnseen:
		return shardsUnseen
	case status.ErrNotListed:
		return notListed
	}
	return err
}

// values has the library's constants, and the words for the statuses of keys and steps.
var values = []*Code{
	{en: contract.NoMembers, zh: "消费者组 $1 没有在线的消费者：请启动一个"},
	{en: contract.NotSubscribed, zh: "消费者组 $1 中没有消费者订阅 $2：请启动一个订阅它的消费者"},
	{en: contract.NoHeartbeat, zh: "消费者组 $1 中没有正在运行的消费者订阅 $2：请启动一个"},
	{en: contract.PullConsumers, zh: "消费者组 $1 使用拉取式消费者，不会读取重试 Topic：请改为重新发送消息"},
	{
		en: contract.RetryTopicUnread,
		zh: "消费者组 $1 中没有消费者读取 $2：请检查 kafka.retry_topic；如果消费者使用其他客户端，请重新发送这条消息",
	},

	{en: status.WhyRunning, zh: "处理函数仍在执行，或在等待被占用的幂等键"},
	{en: status.WhyCanceled, zh: "已请求转入死信队列，但处理函数还没有返回"},
	{en: status.WhyFails, zh: "处理函数执行失败"},
	{en: status.WhyNoKey, zh: "消息没有业务键"},
	{en: status.WhyCannotRun, zh: "消息无法解码、算不出指纹，或它的 Topic 没有处理函数"},
	{en: status.WhyBusy, zh: "幂等键被另一个处理函数占用"},
	{en: status.WhyCorrupt, zh: "幂等键的记录已损坏"},
	{en: status.WhyDeferred, zh: "消息被存储、Verifier 或处理函数延后"},
	{en: status.WhyPublishing, zh: "死信还没有发送并记录成功"},

	{en: "absent", zh: "无记录"},
	{en: "running", zh: "消费中"},
	{en: "retrying", zh: "待重试"},
	{en: "done", zh: "已完成"},
	{en: "dead", zh: "死信"},
	{en: "corrupt", zh: "已损坏"},
	{en: "dismissed", zh: "已忽略"},

	{en: "finished", zh: "已完成"},
	{en: "outcome unknown", zh: "是否成功未知"},
	{en: "result lost", zh: "已执行，结果丢失"},
	{en: "damaged", zh: "步骤记录已损坏"},
}

// Word returns the argument that shows a status, or the reason why a queue is blocked. A value that it does not know,
// as from a newer consumer, is shown as it is.
func Word[T ~string](value T) any {
	if c := codeWith(string(value)); c != nil {
		return c
	}
	return string(value)
}

// codeWith returns the code in values that has this English text, or nil.
func codeWith(english string) *Code {
	for _, c := range values {
		if c.en == english {
			return c
		}
	}
	return nil
}
