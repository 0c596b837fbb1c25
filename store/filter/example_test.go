package filter_test

import (
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
)

func ExamplePlan() {
	bytes, err := filter.Plan(10_000_000, 0.001)
	fmt.Printf("%.0f MB %v\n", float64(bytes)/1e6, err)
	// Output: 20 MB <nil>
}
