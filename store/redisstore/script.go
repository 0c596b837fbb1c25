package redisstore

import (
	"crypto/sha1"
	"embed"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// script is a Lua script for one record. It starts with shared code that fails on a replica and parses the record.
type script struct {
	source   string
	sha      string
	numArgs  int // how many numeric arguments follow the owner ID
	replyLen int // how many numbers the script returns

	noFlags *script // the variant without script flags, for Redis before 7.0; nil if the script has no flags

	secondKey func(name string) string // returns KEYS[2] for a record; nil if the script takes one key
}

// allowOOM lets a script write even when the server is out of memory.
const allowOOM = "#!lua flags=allow-oom\n"

// When the server is out of memory, new claims must fail but running claims must be able to save their
// steps and to end. The renew and forget scripts need no allowOOM flag, because they write no value.
var (
	claimScript            = newScript("", "", lua("claim"), 3, 3)
	completeScript         = newScript(allowOOM, "", lua("complete"), 1, 1)
	restoreRetentionScript = newScript(allowOOM, "", lua("restore_retention"), 1, 1)
	releaseScript          = newScript(allowOOM, "", lua("release"), 1, 1)
	deadLetterScript       = newScript(allowOOM, "", lua("dead_letter"), 1, 1)
	saveStepsScript        = newScript(allowOOM, "", lua("save_steps"), 0, 1)
	renewScript            = newScript("", "", lua("renew"), 0, 1)
	fencingTokenScript     = newScript("", "", lua("fencing_token"), 0, 1)
	getScript              = newScript("", "", lua("get"), 0, getReplyLen)
	forgetScript           = newScript("", lua("forget_prelude"), lua("forget"), 0, 1)
	slotScript             = compile(lua("integer")+lua("slot"), 0, 0)
)

// These scripts are for compact records.
var (
	markerScript       = compile(allowOOM+lua("integer")+lua("marker"), 2, 3)
	putDigestScript    = compile(allowOOM+lua("integer")+lua("bucket")+lua("put_digest"), 3, 1)
	getDigestScript    = compile(lua("bucket")+"return found", 0, 1)
	forgetDigestScript = compile(lua("bucket")+"redis.call('HDEL', KEYS[1], ARGV[1])\nreturn found", 0, 1)
	dropClaimScript    = compile(lua("drop_claim"), 0, 1)
)

// newScript builds a script on a record. The Lua code in prelude runs before the record is read.
func newScript(flags, prelude, body string, numArgs, replyLen int) *script {
	return compile(flags+lua("integer")+lua("master")+prelude+lua("record")+body, numArgs, replyLen)
}

func compile(source string, numArgs, replyLen int) *script {
	sum := sha1.Sum([]byte(source))
	s := &script{source: source, sha: hex.EncodeToString(sum[:]), numArgs: numArgs, replyLen: replyLen}
	if rest, ok := strings.CutPrefix(source, allowOOM); ok {
		s.noFlags = compile(rest, numArgs, replyLen)
	}
	return s
}

// text returns the argument that names the script in the command verb, which is "evalsha" or "eval".
func (s *script) text(verb string) string {
	if verb == "eval" {
		return s.source
	}
	return s.sha
}

var (
	rejectedCommand = regexp.MustCompile(`(?i)unknown (redis )?command called from|can't run this command`)
	errorLine       = regexp.MustCompile(`@user_script:(\d+)`)
	luaCommand      = regexp.MustCompile(`redis\.call\('(\w+)'`)
)

// withCommandName adds the name of the command to the error of a script that has called an unknown or forbidden
// command. The server gives only the line number, so no line of a script may call two different commands.
func withCommandName(err error, source string) error {
	at := errorLine.FindStringSubmatch(err.Error())
	if at == nil || !rejectedCommand.MatchString(err.Error()) {
		return err
	}
	number, _ := strconv.ParseInt(at[1], 10, 64) // A number that is too large finds no line.
	command := luaCommand.FindStringSubmatch(elementOrZero(strings.Split(source, "\n"), number-1))
	if command == nil {
		return err
	}
	return fmt.Errorf("the server rejected the %s command in a script: %w", command[1], err)
}

//go:embed lua/*.lua
var luaFiles embed.FS

// lua returns the content of the embedded file lua/<name>.lua, with the same line endings in every checkout.
func lua(name string) string {
	source, err := luaFiles.ReadFile("lua/" + name + ".lua")
	if err != nil {
		panic(err) // Only a wrong file name in this package can cause this.
	}
	return strings.ReplaceAll(string(source), "\r\n", "\n")
}
