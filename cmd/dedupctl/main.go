// Command dedupctl manages the records and dead letters of idempotent consumers of RocketMQ or Kafka, and can be such a
// consumer itself. The commands for the person on call need the consumer group and the addresses of the store and the
// broker, such as --group billing --redis HOST:PORT --name-server HOST:PORT. The consumers have saved all else:
//
//	dedupctl get ID
//	dedupctl ls | stuck | stats | doctor | serve
//	dedupctl replay | release | mark-done | forget ID --reason WHY
//	dedupctl dead-letter | dismiss MESSAGE-ID --reason WHY
//	dedupctl audit --since WHEN
//
// The other commands run a program in any language for each message, check a configuration, or help you to try the
// library out:
//
//	dedupctl consume -c FILE --exec COMMAND
//	dedupctl consume -c FILE --step NAME=COMMAND --step NAME=COMMAND
//	dedupctl produce -c FILE --topic TOPIC --key KEY
//	dedupctl produce --name-server HOST:PORT --topic TOPIC --lines FILE
//	dedupctl dev-broker
//	dedupctl config validate FILE
//	dedupctl config test-key -c FILE --topic TOPIC --body FILE
//
// "dedupctl help COMMAND" lists the flags, and "dedupctl --version" prints the version. docs/runbook.md is the
// runbook, and docs/dedupctl.md the reference. "serve", and "consume" with --probes or --metrics, answer /healthz and
// /readyz without a login; see docs/deploy.md.
//
// # Exit codes
//
//	0  done; after SIGTERM or SIGINT: drained
//	1  failed: a server, a file, a topic; get: no record; test-key: no business key;
//	   audit, doctor, stuck: a problem; a change: not all keys were changed;
//	   replay: a run failed, or had not ended within --wait
//	2  wrong usage or configuration; nothing was changed
//	3  stopped, but commands were still running at the end of drain_timeout
//	4  a command that only reads found no problem, but could not see everything
//
// # Trying a key out
//
// "dedupctl config test-key" prints the key that a message would get, as in the log. It
// connects to nothing. If the topic's key finds nothing in the message, it exits with 1 and
// says what to correct.
//
// # The summary of consume
//
// The last line of the log, at any log.level, counts how the deliveries ended and for how
// long it consumed:
//
//	msg="dedupctl: stopped" ran=95 skipped=30 deferred=2 failed=1 dead=0 seconds=60.125 duplicates=30
//
// # The command of consume
//
// dedupctl runs it with sh -c, once per message, in its own session. The command reads the
// message's body from its standard input, and these variables:
//
//	DEDUP_TOPIC            topic, without namespace
//	DEDUP_TAG              tag; may be empty, as always with Kafka
//	DEDUP_KEY              business key; if it is over 255 bytes long, its SHA-256
//	DEDUP_MESSAGE_ID       message id, for logs; duplicates can have different ones
//	DEDUP_RECONSUME_TIMES  how often the broker has delivered the message before; 0 with Kafka
//	DEDUP_ATTEMPT          number of this run of the key, from 1; above 1 an earlier
//	                       run did not finish; 0 without protection (on_store_down: run)
//
// It also gets the environment of dedupctl, without the variables that begin with DEDUP_.
// Its output goes where dedupctl's output goes.
//
// Its exit code says how the message ended:
//
//	0    done
//	65   permanent failure: the message goes to the dead-letter queue
//	199  done, although told to stop
//	any other: run it again later
//
// All processes of the command get SIGTERM when its claim is lost, when it takes longer than
// max_consume_time, and when dedupctl stops and drain_timeout is over. After --kill-after they get
// SIGKILL. After SIGTERM only 199 means done; after any other code, also 0 and 65, the
// message runs again. To finish the work in spite of SIGTERM, write this on the command line
// or in a script:
//
//	trap "" TERM         # a charge that has begun is not interrupted
//	charge && exit 199
//
// If a script of yours runs a program that exits 199 itself, start the program with exec.
//
// systemd sends SIGTERM to dedupctl and its commands together. Set KillMode=mixed, and the
// commands can finish within drain_timeout. To stop a command by hand, stop dedupctl: if you
// send a signal to the command alone, its 0 means done.
//
// If a command cannot start, because there are too many processes or open files, the
// attempt does not count. If its shell starts and then cannot start a program, it does: allow
// enough processes (ulimit -u, TasksMax) when you set max_attempts.
//
// What a command leaves running is killed when the command exits, and at once when dedupctl
// dies. On Linux this includes processes that change their process group, as timeout does.
// Processes that leave the session, as setsid does, survive.
//
// In a container you need no other init: as the first process, dedupctl also collects the
// processes that commands leave behind.
//
// # Steps
//
// Give --step NAME=COMMAND once for each step. The commands run in order, and a retry or a replay
// skips those that have finished. Each is run as described above, but the exit codes 0 and 199
// finish only that step. The message is done after the last step. Each command also gets:
//
//	DEDUP_STEP_KEY  an idempotency key for the service that it calls, the same in every attempt
//	DEDUP_RESULT    an empty file, to which it may write its result
//	DEDUP_RESULTS   a directory with the result of each earlier step, under the step's name
//
// docs/dedupctl.md has an example and the limits.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	_ "time/tzdata" // lets TZ choose the zone of all times in a container without zone files

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	_ "github.com/jackc/pgx/v5/stdlib" // Package open uses the PostgreSQL driver that the program has registered.

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/runner"
)

func main() {
	primitive.DefaultPanicHandler = logClientPanic
	if os.Getpid() == 1 && len(os.Args) > 1 && os.Args[1] == "consume" {
		code, err := runner.RunAsInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "dedupctl: as the first process of a container:", err)
			code = exitFailed
		}
		os.Exit(code)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr, os.Environ()))
}

// logClientPanic logs a panic that the RocketMQ client would swallow. It uses the client's logger, which omits message
// bodies.
func logClientPanic(cause any) {
	rlog.Error("panic inside the RocketMQ client", map[string]any{"panic": cause, "stack": string(debug.Stack())})
}
