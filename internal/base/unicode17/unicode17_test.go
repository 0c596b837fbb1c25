package unicode17_test

import (
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
)

// test/formats checks every character against the saved data.
func ExampleQuote() {
	fmt.Println(unicode17.Quote("订单 \"1\"\\\n", "", "\u3000\U000F0000\x7f\xff\xe8\xae\uFFFD"))
	// Output: "订单 \"1\"\\\n" "" "\u3000\U000f0000\x7f\xff\xe8\xae�"
}
