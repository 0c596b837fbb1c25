package testserver

import (
	"context"
	"crypto/rand"
	"net"

	"github.com/go-sql-driver/mysql"
)

// DialWith makes the MySQL driver open the connections of c with dial. Old versions of the driver have no field for it.
func DialWith(c *mysql.Config, dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	network := c.Net
	c.Net = rand.Text()
	mysql.RegisterDialContext(c.Net, func(ctx context.Context, address string) (net.Conn, error) {
		return dial(ctx, network, address)
	})
}
