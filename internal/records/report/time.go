package report

import "time"

// Today returns when this day began in the local time zone.
func Today() time.Time {
	y, m, d := time.Now().Date()
	return time.Date(y, m, d, 0, 0, 0, 0, time.Local)
}

// Local returns t as dedupctl and the console show every time: in whole seconds, and with the offset from UTC that
// this process has now. Times before and after a change to daylight saving time therefore have the same offset.
func Local(t time.Time) time.Time {
	_, offset := time.Now().Zone()
	return t.Round(0).Truncate(time.Second).In(time.FixedZone("", offset))
}

// Zone returns the label of the times from [Local], such as "UTC+08:00". An abbreviation would be ambiguous: CST is
// used in both China and the USA.
func Zone() string {
	if offset := time.Now().Format("Z07:00"); offset != "Z" {
		return "UTC" + offset
	}
	return "UTC"
}

// FormatTime returns a text such as "2026-03-14 09:30:00 UTC+08:00", or "-" for the zero time.
func FormatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return Local(t).Format(time.DateTime) + " " + Zone()
}
