// Command httporders takes orders over HTTP. It saves each one once in MySQL or MariaDB, and publishes a message if and
// only if that transaction commits. A client repeats its request with the same Idempotency-Key after any 409 or 503.
//
// It needs these tables:
//
//	CREATE TABLE orders (no VARCHAR(64) NOT NULL);
//	CREATE TABLE stock AS SELECT 100 AS items;
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"io"
	"log"
	"net/http"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
const dsn = "root@tcp(127.0.0.1:3306)/shop"

var statusOf = map[txmsg.Outcome]int{
	txmsg.Ran: http.StatusCreated, txmsg.Duplicate: http.StatusOK,
	txmsg.Running: http.StatusConflict, txmsg.Conflict: http.StatusUnprocessableEntity,
	txmsg.Failed: http.StatusServiceUnavailable, txmsg.Unknown: http.StatusServiceUnavailable,
}

var errSoldOut = errors.New("sold out")

func placeOrder(requests *txmsg.Requests, w http.ResponseWriter, r *http.Request) {
	no := r.Header.Get("Idempotency-Key")
	isValid := no != "" && len(no) <= 64 && utf8.ValidString(no) && !strings.Contains(no, " ") // A space separates KEYS.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil || len(body) == 0 || !isValid {
		http.Error(w, "send a body, and an Idempotency-Key of up to 64 bytes in UTF-8 without spaces", http.StatusBadRequest)
		return
	}
	request := txmsg.Request{Endpoint: "POST /orders", Key: no, Fingerprint: string(body)}
	outcome, err := requests.Do(r.Context(), request, func(ctx context.Context, tx *sql.Tx) ([]*primitive.Message, error) {
		return []*primitive.Message{primitive.NewMessage("orders", body).WithKeys([]string{no})}, saveOrder(ctx, tx, no)
	})
	if errors.Is(err, errSoldOut) {
		http.Error(w, "sold out", http.StatusGone)
		return
	}
	w.WriteHeader(statusOf[outcome]) // The library has logged any other error.
}

// saveOrder takes an item from the stock and inserts the order.
func saveOrder(ctx context.Context, tx *sql.Tx, no string) error {
	result, err := tx.ExecContext(ctx, "UPDATE stock SET items = items - 1 WHERE items > 0")
	if err != nil {
		return err
	}
	if taken, err := result.RowsAffected(); err != nil || taken == 0 {
		return cmp.Or(err, errSoldOut)
	}
	_, err = tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", no)
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	records, err := mysqlstore.Open(ctx, dsn, mysqlstore.Options{})
	check(err)

	requests, err := txmsg.NewRequests(records, "shop", txmsg.Options{})
	check(err)
	check(requests.Start(ctx, []string{"orders"}, producer.WithNameServer([]string{"127.0.0.1:9876"})))
	http.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) { placeOrder(requests, w, r) })
	server := &http.Server{Addr: "127.0.0.1:8080", ReadTimeout: 10 * time.Second}
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	<-ctx.Done()
	// Close limits the wait for running requests. Without Shutdown, the process could exit before a response is sent.
	check(errors.Join(requests.Close(), server.Shutdown(context.Background())))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
