// Package calendar finds the moments at which clocks on the wall show a time, also on the days on which they are set
// forward or back.
package calendar

import "time"

// First returns the first moment at which clocks of a zone show the date and time of shown, which is in UTC. When
// clocks are set back, a time can occur twice. When they are set forward, a time can be skipped, and the moment of the
// change counts.
func First(shown time.Time, zone *time.Location) time.Time {
	t := time.Date(shown.Year(), shown.Month(), shown.Day(), shown.Hour(), shown.Minute(), 0, 0, zone)
	begin, end := t.ZoneBounds()
	if is := Shown(t); !is.Equal(shown) {
		if is.After(shown) {
			return begin // clocks have been set forward by then
		}
		return end
	}
	if !begin.IsZero() {
		_, offset := t.Zone()
		_, earlier := begin.Add(-time.Second).Zone()
		if first := t.Add(time.Duration(offset-earlier) * time.Second); first.Before(t) && first.Before(begin) {
			return first
		}
	}
	return t
}

// Shown is what a clock shows at t, to the minute, as if it were in UTC.
func Shown(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), 0, 0, time.UTC)
}
