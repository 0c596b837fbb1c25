package open_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// The tests with a PostgreSQL server are in cmd/dedupctl, because this module has no driver.

func TestAProgramWithoutADriverIsToldWhatToImport(t *testing.T) {
	c := configured()
	c.Store.Type = "postgres"
	c.Store.Postgres.DSN = "host=db"
	_, _, err := open.Store(t.Context(), c)
	if !strings.Contains(fmt.Sprint(err), `import _ "github.com/jackc/pgx/v5/stdlib"`) {
		t.Errorf("got %v, want the import", err)
	}
}
