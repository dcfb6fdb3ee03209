package scale

import (
	"fmt"
	"regexp"
	"time"

	"github.com/instarhq/instar/core/decide/calendar"
)

// Window is a period that repeats every week, or occurs once.
type Window struct {
	weekly     schedule
	start, end time.Time // of a period that occurs once
}

// TimeError is an error in one field of a window: from, to or zone.
type TimeError struct {
	Field string
	Err   error
}

func (e *TimeError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *TimeError) Unwrap() error { return e.Err }

func timeError(field, text string, args ...any) error {
	return &TimeError{field, fmt.Errorf(text, args...)}
}

// dateTime is the format of a time that occurs once.
const dateTime = "2006-01-02 15:04"

var beginsWithDate = regexp.MustCompile(`^\d{4}-\d`)

// ParseWindow reads a window that repeats, such as from "Fri 16:00" to "Mon 08:00", or one that occurs once, such as
// from "2026-12-19 18:00" to "2027-01-04 08:00". Times are local times of the zone.
func ParseWindow(from, to, zone string) (w Window, err error) {
	location, err := loadZone(zone)
	if err != nil {
		return w, timeError("zone",
			`%q is not a time zone that all nodes know: use a name of the IANA database, such as "Europe/Berlin"`, zone)
	}
	once := beginsWithDate.MatchString(from)
	if once != beginsWithDate.MatchString(to) {
		return w, timeError("to", "%q and %q do not match: give both a date, or neither", from, to)
	}
	if !once {
		w.weekly, err = parseWeekly(from, to, location)
		return w, err
	}
	w.start, err = parseDate("from", from, location)
	if err != nil {
		return w, err
	}
	w.end, err = parseDate("to", to, location)
	if err != nil {
		return w, err
	}
	if !w.end.After(w.start) {
		return w, timeError("to", "%s is not after %s", to, from)
	}
	return w, nil
}

func parseWeekly(from, to string, zone *time.Location) (p schedule, err error) {
	p.zone = zone
	p.from, err = ParseMoment(from)
	if err != nil {
		return p, timeError("from", `%w; a time that occurs once is written "2026-12-19 18:00"`, err)
	}
	p.to, err = ParseMoment(to)
	if err != nil {
		return p, &TimeError{"to", err}
	}
	if p.from == p.to {
		return p, timeError("to", "the window begins and ends at the same time, %s", from)
	}
	return p, nil
}

// parseDate reads a local date and time. If clocks show it twice, the first one counts.
func parseDate(field, text string, zone *time.Location) (time.Time, error) {
	t, err := time.Parse(dateTime, text)
	if err != nil {
		if day, err := time.Parse(time.DateOnly, text); err == nil {
			return t, timeError(field, "%s has no time: write %q for its beginning, or %q for its end",
				text, day.Format(dateTime), day.AddDate(0, 0, 1).Format(dateTime))
		}
		return t, timeError(field, `%q is not a date with a time (example: "2026-12-19 18:00")`, text)
	}
	year, month, day := t.Date()
	return calendar.First(time.Date(year, month, day, t.Hour(), t.Minute(), 0, 0, time.UTC), zone), nil
}

// Active reports whether the window is open, and when that changes, in local time. The time is zero if the window never
// opens again.
func (w *Window) Active(at time.Time) (is bool, until time.Time) {
	switch {
	case w.end.IsZero():
		is, until = w.weekly.active(at)
		return is, until.In(w.weekly.zone)
	case at.Before(w.start):
		return false, w.start
	case at.Before(w.end):
		return true, w.end
	}
	return false, time.Time{}
}
