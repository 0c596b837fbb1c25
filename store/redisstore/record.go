package redisstore

import "strings"

// record is a value taken apart. lua/record.lua says what values there are.
type record struct {
	kind  byte
	token string
	keep  int64 // in milliseconds; 0 if it is not done
}

// decode is decode of lua/record.lua: it refuses what that refuses.
func decode(value string) (r record, ok bool) {
	const ownerEnd = len("P|") + 32
	if len(value) <= ownerEnd || value[1] != '|' || value[ownerEnd] != '|' {
		return record{}, false
	}
	fields := shapes[value[0]]
	r = record{kind: value[0], token: value[2:ownerEnd]}
	if fields == "" || !isHex(r.token) {
		return record{}, false
	}
	rest, more := value[ownerEnd+1:], true
	for i := range len(fields) {
		var digits string
		if !more {
			return record{}, false
		}
		digits, rest, more = strings.Cut(rest, "|")
		n, ok := number(digits)
		if !ok || n == 0 && fields[i] == '+' {
			return record{}, false
		}
		if r.kind == 'D' {
			r.keep = n
		}
	}
	return r, !more
}

func isHex(s string) bool {
	for i := range len(s) {
		if !hexDigits[s[i]] {
			return false
		}
	}
	return true
}

// hexDigits is a table because comparisons are slow on random digits.
var hexDigits = func() (set [256]bool) {
	for _, c := range "0123456789abcdef" {
		set[c] = true
	}
	return set
}()

// shapes describes the numeric fields of each kind of record: + must be positive, 0 may be zero.
var shapes = [256]string{
	'P': "00++0", // attempt, runs, lease, attempt retention, fencing token
	'R': "00+0",  // attempt, runs, attempt retention, fencing token
	'D': "+",     // retention
	'X': "0+",    // attempt, retention
}

// number reads at most 13 digits without leading zeros.
func number(digits string) (n int64, ok bool) {
	if digits == "" || len(digits) > 13 || digits[0] == '0' && len(digits) > 1 {
		return 0, false
	}
	for i := range len(digits) {
		d := digits[i] - '0'
		if d > 9 {
			return 0, false
		}
		n = 10*n + int64(d)
	}
	return n, true
}
