// Command dedupctl manages the records and dead letters of idempotent RocketMQ and Kafka consumers, and can act as such
// a consumer itself. The on-call commands need only the consumer group and the store and broker addresses, such as
// --group billing --redis HOST:PORT --name-server HOST:PORT. They read all other settings from the store:
//
//	dedupctl get ID
//	dedupctl ls | stuck | stats | doctor | serve
//	dedupctl replay | release | mark-done | forget ID --reason WHY
//	dedupctl dead-letter | dismiss MESSAGE-ID --reason WHY
//	dedupctl audit --since WHEN
//
// The other commands run a program in any language for each message, check a configuration, or let you try the library:
//
//	dedupctl consume -c FILE --exec COMMAND
//	dedupctl consume -c FILE --step NAME=COMMAND --step NAME=COMMAND
//	dedupctl produce -c FILE --topic TOPIC --key KEY
//	dedupctl produce --name-server HOST:PORT --topic TOPIC --lines FILE
//	dedupctl dev-broker
//	dedupctl config validate FILE
//	dedupctl config test-key -c FILE --topic TOPIC --body FILE
//
// "dedupctl help COMMAND" lists the flags, and "dedupctl --version" prints the version. docs/runbook.md is the runbook,
// and docs/dedupctl.md the reference. "serve", and "consume" with --probes or --metrics, expose /healthz and /readyz
// without a login; see docs/deploy.md.
//
// # Exit codes
//
//	0  done; after SIGTERM or SIGINT: drained
//	1  failed: a server, a file, a topic; get: no record; test-key: no business key;
//	   audit, doctor, stuck: a problem; a change: not all keys were changed;
//	   replay: a run failed, or did not finish within --wait
//	2  invalid usage or configuration; nothing was changed
//	3  stopped, but commands were still running when drain_timeout expired
//	4  no problem was found, but the results are incomplete; a change: its filter may have missed orders
//
// # Testing a key
//
// "dedupctl config test-key" prints the key that a message would get, as it appears in the log. It does not connect to
// any server. If the topic's key expression matches nothing in the message, it exits with 1 and explains what to fix.
//
// # The consume summary
//
// Regardless of log.level, the last log line shows the delivery counts by outcome and how long the consumer ran:
//
//	msg="dedupctl: stopped" ran=95 skipped=30 deferred=2 failed=1 dead=0 seconds=60.125 duplicates=30
//
// # Commands run by consume
//
// dedupctl runs the command with sh -c, once per message, in its own session. The command reads the message's body from
// its standard input, and these variables:
//
//	DEDUP_TOPIC            topic, without namespace
//	DEDUP_TAG              tag; may be empty, as always with Kafka; over 32 KB, its SHA-256
//	DEDUP_KEY              business key; if it is over 255 bytes long, its SHA-256
//	DEDUP_MESSAGE_ID       message id, for logs; duplicates can have different ones
//	DEDUP_RECONSUME_TIMES  number of earlier deliveries of the message; 0 with Kafka
//	DEDUP_ATTEMPT          number of this run of the key, from 1; above 1 an earlier
//	                       run did not finish; 0 without protection (on_store_down: run)
//
// It also inherits dedupctl's environment, except for variables that start with DEDUP_. Its output goes to the same
// destination as dedupctl's.
//
// Its exit code determines the message's outcome:
//
//	0    done
//	65   permanent failure: the message goes to the dead-letter queue
//	199  done, despite SIGTERM
//	any other: run it again later
//
// All of the command's processes get SIGTERM when its claim is lost, when it runs longer than max_consume_time, or when
// drain_timeout expires during shutdown. After --kill-after they get SIGKILL. After SIGTERM, only 199 means done; with
// any other code, including 0 and 65, the message runs again. To finish the work despite SIGTERM, put this on the
// command line or in a script:
//
//	trap "" TERM         # a charge that has started is not interrupted
//	charge && exit 199
//
// If your script runs a program that itself exits with 199, start that program with exec.
//
// By default, systemd sends SIGTERM to dedupctl and its commands together. Set KillMode=mixed to let the commands
// finish within drain_timeout. To stop a command manually, stop dedupctl: if you signal only the command, exit code 0
// still means done.
//
// If a command cannot start because there are too many processes or open files, the attempt does not count. If its
// shell starts but then cannot start a program, the attempt does count, so allow enough processes (ulimit -u, TasksMax)
// when you set max_attempts.
//
// Any processes that a command leaves running are killed when it exits, and immediately if dedupctl dies. On Linux this
// includes processes that change their process group, as timeout does. Processes that leave the session, as setsid
// does, survive.
//
// A container needs no separate init process: when dedupctl runs as PID 1, it also reaps the processes that commands
// leave behind.
//
// # Steps
//
// Pass --step NAME=COMMAND once for each step. The commands run in order, and a retry or a replay skips the ones that
// already finished. Each is run as described above, but the exit codes 0 and 199 finish only that step. The message is
// done after the last step. Each command also gets:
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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/runner"
)

func main() {
	primitive.DefaultPanicHandler = logClientPanic
	if os.Getpid() == 1 && len(os.Args) > 1 && os.Args[1] == "consume" {
		code, err := runner.RunAsInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "dedupctl: running as PID 1:", err)
			code = cli.ExitFailed
		}
		os.Exit(code)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process immediately
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr, os.Environ()))
}

// logClientPanic logs a panic that the RocketMQ client would swallow. It uses the client's logger, which omits message
// bodies.
func logClientPanic(cause any) {
	rlog.Error("panic inside the RocketMQ client", map[string]any{"panic": cause, "stack": string(debug.Stack())})
}
