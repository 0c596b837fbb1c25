package admin_test

import (
	"context"
	"log"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
)

func ExampleAdmin_Audit() {
	var a *admin.Admin // from admin.New, with Application, Topics and Broker
	ctx := context.Background()
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	found, err := a.Audit(ctx, admin.AuditOptions{
		Since: time.Now().Add(-6 * time.Hour),
		Each: func(m admin.AuditedMessage) {
			if m.Status == "unaccounted" {
				log.Print("unaccounted: ", m.Key)
			}
		},
	})
	check(err)
	log.Print(found.Unaccounted, found.CannotTell, found.Unseen)
}
