package protocol

import (
	"cmp"
	"strconv"
)

// These methods give the simulation's trace readable names. A value without a name is printed as its number.

func (k InputKind) String() string  { return cmp.Or(inputNames[k], strconv.Itoa(int(k))) }
func (p phase) String() string      { return cmp.Or(phaseNames[p], strconv.Itoa(int(p))) }
func (k ActionKind) String() string { return cmp.Or(actionNames[k], strconv.Itoa(int(k))) }

var inputNames = map[InputKind]string{
	Start: "Start", Claimed: "Claimed", Aborted: "Aborted", Resumed: "Resumed", Verified: "Verified",
	StartRun: "StartRun", RunCounted: "RunCounted", Returned: "Returned", Tick: "Tick", Renewed: "Renewed",
	Settled: "Settled", Transacted: "Transacted", WrittenBack: "WrittenBack", ClaimedEarly: "ClaimedEarly",
}

var phaseNames = map[phase]string{
	idle: "idle", claiming: "claiming", waitingForStore: "waitingForStore", verifying: "verifying",
	running: "running", counting: "counting", completing: "completing", writingBack: "writingBack",
	releasing: "releasing", deadLettering: "deadLettering", ended: "ended",
}

var actionNames = map[ActionKind]string{
	None: "None", Claim: "Claim", WaitForStore: "WaitForStore", Abandon: "Abandon", Verify: "Verify",
	CountRun: "CountRun", Isolate: "Isolate", Run: "Run", Complete: "Complete", Release: "Release",
	DeadLetter: "DeadLetter", WriteBack: "WriteBack", End: "End", Renew: "Renew", Cancel: "Cancel",
	Orphan: "Orphan",
}
