//go:build unix

package runner

import (
	"io"
	"os"
	"slices"
	"sync"
	"syscall"
)

// watchdogScript is the shell program that kills a command's session if dedupctl dies, which closes the script's input.
// It reads the session ID, then "end" when the command has exited. It prints 1 if it got a stop signal in between (as
// when systemd signals all processes of the service), otherwise 0.
const watchdogScript = `signaled=0 groups=
trap "signaled=1 woken=1" HUP INT QUIT TERM
trap "" ALRM PIPE USR1 USR2
while :; do
	woken=
	if read -r word; then
		groups=$word
		[ "$word" = end ] && echo $signaled && signaled=0 groups=
	elif [ -z "$woken" ]; then
		break
	fi
done
session=$groups known=
if [ "$session" ]; then
	kill -KILL -$session
	for pass in 1 2 3; do # pkill, if installed, is much faster than reading /proc in the shell
		pkill -KILL -s $session
		case $? in 0) ;; 1) exit ;; *) break ;; esac
	done
fi
while [ "$groups" ]; do
	for group in $groups; do kill -KILL -$group; done
	known="$known $groups " groups=
	for stat in /proc/[0-9]*/stat; do
		read -r line <$stat && set -- ${line##*) } && [ "$4" = "$session" ] || continue
		case "$known$groups " in *" $3 "*) ;; *) groups="$groups $3" ;; esac
	done
done`

// watchdog is a shell process that kills the running command if dedupctl is killed. It is reused for one command
// after another. It is a child of dedupctl, so that a command that waits for all its children does not wait for it.
type watchdog struct {
	process   *os.Process
	input     *os.File // the watchdog's input; it closes when dedupctl dies
	responses *os.File
}

func newWatchdog() (*watchdog, error) {
	read, line, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer read.Close() //nolint:errcheck // A pipe has nothing to flush.
	responses, write, err := os.Pipe()
	if err != nil {
		line.Close() //nolint:errcheck // A pipe has nothing to flush.
		return nil, err
	}
	defer write.Close() //nolint:errcheck // A pipe has nothing to flush.
	w := &watchdog{input: line, responses: responses}
	w.process, err = os.StartProcess(shell, []string{shell, "-c", watchdogScript}, &os.ProcAttr{
		Env: []string{}, Files: []*os.File{read, write}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *watchdog) close() {
	w.input.Close()     //nolint:errcheck // A pipe has nothing to flush.
	w.responses.Close() //nolint:errcheck // A pipe has nothing to flush.
}

// end tells the watchdog that the command has exited, and reports whether the watchdog got a stop signal meanwhile.
// An error means that the watchdog has died.
func (w *watchdog) end() (signaled bool, err error) {
	_, _ = w.input.WriteString("end\n") // if the watchdog has died, the read below fails too
	response := make([]byte, len("0\n"))
	if _, err := io.ReadFull(w.responses, response); err != nil {
		w.close()
		_, _ = w.process.Wait()
		return false, err
	}
	return response[0] != '0', nil
}

// watchdogPool keeps idle watchdogs, so that a command does not have to start one. The zero value is an empty pool.
type watchdogPool struct {
	mu   sync.Mutex // guards idle
	idle []*watchdog
}

func (p *watchdogPool) acquire() (*watchdog, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for last, w := range slices.Backward(p.idle) {
		p.idle = p.idle[:last]
		if _, err := w.end(); err == nil { // clears any signal that the idle watchdog has seen
			return w, nil
		}
	}
	return newWatchdog()
}

// release keeps a finished command's watchdog process for reuse. It reports whether the watchdog got a stop signal or
// died, in which case the command was probably signaled too.
func (p *watchdogPool) release(w *watchdog) bool {
	signaled, err := w.end()
	if err != nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, w)
	return signaled
}
