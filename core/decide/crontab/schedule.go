// Package crontab computes when scheduled tasks run. It is pure: the caller passes the time.
package crontab

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for nodes without a time zone database

	"github.com/robfig/cron/v3"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/calendar"
)

var parser = cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)

// hourStar is the bit that the parser sets in a field with the value *.
const hourStar = 1 << 63

// Schedule determines when a task runs.
type Schedule struct {
	fields *cron.SpecSchedule
	zone   *time.Location
}

// ParseSchedule reads a cron schedule, "0 3 * * *" or "@daily", in a time zone of the IANA database.
func ParseSchedule(text, zone string) (*Schedule, error) {
	if strings.Contains(text, "TZ=") {
		return nil, core.Errorf(core.CodeInvalid, "%q contains a time zone: declare it as zone", text)
	}
	parsed, err := parser.Parse(Normalise(text))
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "%q is not a schedule: %w", text, err).
			WithHint(`write minute, hour, day of the month, month and day of the week, as in "0 3 * * *"`)
	}
	fields, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, core.Errorf(core.CodeInvalid,
			"%q has no fixed times: each leader would begin to count at another time", text).
			WithHint(`for every ten minutes write "*/10 * * * *"`)
	}
	if strings.EqualFold(zone, "local") {
		return nil, core.Errorf(core.CodeInvalid, "%q is not a time zone: nodes may be in different ones", zone)
	}
	location, err := time.LoadLocation(zone) // empty: UTC
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "%q is not a time zone: %w", zone, err).
			WithHint(`use a name of the IANA database, like "Europe/Berlin"`)
	}
	s := &Schedule{fields: fields, zone: location}
	if s.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, core.Errorf(core.CodeInvalid, "%q names a day that does not exist", text)
	}
	return s, nil
}

// Normalise returns a schedule with single spaces, and with 0 for Sunday. In a crontab, Sunday may also be 7, or the
// end of a range such as fri-sun. The parser knows neither.
func Normalise(text string) string {
	fields := strings.Fields(text)
	if len(fields) == 5 {
		days := strings.Split(fields[4], ",")
		for i := range days {
			days[i] = expandSunday(days[i])
		}
		fields[4] = strings.Join(days, ",")
	}
	return strings.Join(fields, " ")
}

var (
	weekdays    = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	untilSunday = regexp.MustCompile(`^(\w+)-(7|sun)(?:/([1-7]))?$`)
)

// expandSunday converts 7 to 0, and a range that ends on Sunday to a list of days.
func expandSunday(days string) string {
	if days == "7" {
		return "0"
	}
	match := untilSunday.FindStringSubmatch(strings.ToLower(days))
	if match == nil {
		return days
	}
	first, err := strconv.Atoi(match[1])
	if err != nil {
		first = slices.Index(weekdays, match[1])
	}
	if first < 0 || first > 7 || first == 0 && match[2] == "sun" {
		return days
	}
	step := int(cmp.Or(match[3], "1")[0] - '0')
	var list []string
	for day := first; day <= 7; day += step {
		list = append(list, strconv.Itoa(day%7))
	}
	return strings.Join(list, ",")
}

// Next returns the first scheduled time after at; zero if there is none.
//
// When clocks change for daylight saving time, hourly schedules run in every real hour. All other schedules use local
// time: a time that is skipped runs when the clock is set forward, and a time that occurs twice runs once.
func (s *Schedule) Next(at time.Time) time.Time {
	if s.fields.Hour&hourStar != 0 {
		return s.fields.Next(at.In(s.zone)).UTC()
	}
	for shown := calendar.Shown(at.In(s.zone)).Add(-time.Minute); ; {
		shown = s.fields.Next(shown)
		if shown.IsZero() {
			return time.Time{}
		}
		if next := calendar.First(shown, s.zone); next.After(at) {
			return next.UTC()
		}
	}
}

// Due returns the newest scheduled time after from and up to now, and the number of such times.
func (s *Schedule) Due(from, now time.Time) (newest time.Time, count int) {
	for next := s.Next(from); !next.IsZero() && !next.After(now); next = s.Next(next) {
		newest = next
		count++
		if soon := now.Add(-time.Hour); count == maxCounted && next.Before(soon) {
			next = soon // skip to the last hour
		}
	}
	return newest, count
}

// maxCounted is the greatest number of missed times that are counted.
const maxCounted = 10_000
