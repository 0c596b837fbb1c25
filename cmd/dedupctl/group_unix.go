//go:build unix

package main

import (
	"io"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// leftoverPoll is how often dedupctl checks, after SIGTERM, whether a command's processes have exited.
const leftoverPoll = 20 * time.Millisecond

// session is the Unix session ID of a command and of all processes that it starts. Unlike a process group, the
// session still includes children that change their group, as timeout(1) does.
type session int

// signal sends a signal once to every process of the session. It reports whether the session had any process.
func (s session) signal(sig syscall.Signal) (found bool) {
	reached := map[int]bool{}
	for group := int(s); group != 0; group = s.groupBeside(reached) {
		reached[group] = true
		found = syscall.Kill(-group, sig) == nil || found // the group may have exited already
	}
	return found
}

// nextGroup returns a process group of the session that is not in known. It returns 0 if there is none, or if the
// system has no /proc.
func (s session) groupBeside(known map[int]bool) int {
	proc, err := os.Open("/proc")
	if err != nil {
		return 0
	}
	defer proc.Close()
	names, _ := proc.Readdirnames(-1) // after an error, use the names read so far
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if of, err := unix.Getsid(pid); err != nil || of != int(s) {
			continue
		}
		if group, err := unix.Getpgid(pid); err == nil && !known[group] {
			return group
		}
	}
	return 0
}

// terminate sends SIGTERM to the session and waits until all its processes have exited, for at most grace.
func (s session) terminate(grace time.Duration, commandEnded <-chan struct{}) {
	s.signal(syscall.SIGTERM)
	limit := time.NewTimer(grace)
	defer limit.Stop()
	select {
	case <-commandEnded:
	case <-limit.C:
		return
	}
	poll := time.NewTicker(leftoverPoll)
	defer poll.Stop()
	for s.signal(0) {
		select {
		case <-poll.C:
		case <-limit.C:
			return
		}
	}
}

// watchdogScript is the shell program of a watchdog. It reads a command's session ID, and "end" when the command has
// exited. It answers "end" with 1 if it got a stop signal in between, which means that the signal went to all
// processes, as with systemd. If its input closes because dedupctl died, it kills the session.
const guarding = `told=0 groups=
trap "told=1 woken=1" HUP INT QUIT TERM
trap "" ALRM PIPE USR1 USR2
while :; do
	woken=
	if read -r word; then
		groups=$word
		[ "$word" = end ] && echo $told && told=0 groups=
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
type guard struct {
	process *os.Process
	line    *os.File // the watchdog's input; it closes when dedupctl dies
	answers *os.File
}

func newGuard() (*guard, error) {
	read, line, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer read.Close()
	answers, write, err := os.Pipe()
	if err != nil {
		line.Close()
		return nil, err
	}
	defer write.Close()
	g := &guard{line: line, answers: answers}
	g.process, err = os.StartProcess(shell, []string{shell, "-c", guarding}, &os.ProcAttr{
		Env: []string{}, Files: []*os.File{read, write}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		g.close()
		return nil, err
	}
	return g, nil
}

func (g *guard) close() {
	g.line.Close()
	g.answers.Close()
}

// end tells the watchdog that the command has exited, and reports whether the watchdog got a stop signal meanwhile.
// An error means that the watchdog has died.
func (g *guard) end() (told bool, err error) {
	_, _ = g.line.WriteString("end\n") // if the watchdog has died, the read below fails too
	answer := make([]byte, len("0\n"))
	if _, err := io.ReadFull(g.answers, answer); err != nil {
		g.close()
		_, _ = g.process.Wait()
		return false, err
	}
	return answer[0] != '0', nil
}
