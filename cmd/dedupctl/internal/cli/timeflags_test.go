package cli

import (
	"testing"
	"time"
)

func TestSinceTakesDaysAndTimes(t *testing.T) {
	now := time.Date(2026, 3, 14, 9, 30, 0, 0, time.FixedZone("", 8*3600))
	for text, want := range map[string]time.Duration{
		"6h": 6 * time.Hour, "2d": 48 * time.Hour, "1d12h": 36 * time.Hour, "0.5d": 12 * time.Hour,
		"09:00": 30 * time.Minute, "09:29:30": 30 * time.Second, "23:30": 10 * time.Hour,
		"2026-03-14":                    9*time.Hour + 30*time.Minute,
		"2026-03-13 09:30":              24 * time.Hour,
		"2026-03-14T00:30:00Z":          time.Hour,
		"2026-03-14T08:30:00+08:00":     time.Hour,
		"2026-03-14 00:30:00 UTC":       time.Hour,
		"2026-03-13 19:30:00 UTC-05:00": time.Hour,
	} {
		if got, err := parseSince(text, now); err != nil || now.Sub(got) != want {
			t.Errorf("%s: got %v, %v, want %v before %v", text, got, err, want, now)
		}
	}
	for _, text := range []string{"", "2", "d", "2dd", "1d2", "1w", "25:00", "14.03.2026", "999999999d"} {
		if got, err := parseSince(text, now); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}
