// Command httporders takes orders over HTTP. It saves each one once in MySQL or MariaDB, and publishes a message if and
// only if that transaction commits. A client repeats its request with the same Idempotency-Key after any 409 or 503.
//
// It needs this table: CREATE TABLE orders (no VARCHAR(64) NOT NULL).
package main

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"log"
	"net/http"
	"os/signal"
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

func placeOrder(requests *txmsg.Requests, w http.ResponseWriter, r *http.Request) {
	no := r.Header.Get("Idempotency-Key")
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil || len(body) == 0 || no == "" || len(no) > 64 || !utf8.ValidString(no) {
		http.Error(w, "send a body, and an Idempotency-Key of up to 64 bytes in UTF-8", http.StatusBadRequest)
		return
	}
	request := txmsg.Request{Endpoint: "POST /orders", Key: no, Fingerprint: string(body)}
	outcome, _ := requests.Do(r.Context(), request, func(ctx context.Context, tx *sql.Tx) ([]*primitive.Message, error) {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", no)
		return []*primitive.Message{primitive.NewMessage("orders", body).WithKeys([]string{no})}, err
	})
	w.WriteHeader(statusOf[outcome]) // The library has logged the error.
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
