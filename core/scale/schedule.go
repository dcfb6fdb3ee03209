package scale

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // zones are known on nodes without a time zone database, too

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/calendar"
)

// Moment is a local time on some days of the week: "Mon-Fri 07:45".
type Moment struct {
	days         [7]bool // by time.Weekday
	hour, minute int
}

// ParseMoment reads days and a time: "Mon-Fri 07:45", "Sat,Sun 10:00", "Fri-Mon 22:00"; "07:45" is every day.
func ParseMoment(text string) (Moment, error) {
	fail := func(why string) error {
		return core.Errorf(core.CodeInvalid, "%q is not a time of the week: %s", text, why).
			WithHint(`write it like "Mon-Fri 07:45", "Sat,Sun 10:00" or "07:45"`)
	}
	fields := strings.Fields(text)
	var m Moment
	switch len(fields) {
	case 1:
		m.days = [7]bool{true, true, true, true, true, true, true}
	case 2:
		for part := range strings.SplitSeq(fields[0], ",") {
			first, last, isRange := strings.Cut(part, "-")
			if !isRange {
				last = first
			}
			from, to := weekday(first), weekday(last)
			if from < 0 || to < 0 {
				return Moment{}, fail(fmt.Sprintf("%q is not a day or a range of days", part))
			}
			for day := from; ; day = (day + 1) % 7 {
				m.days[day] = true
				if day == to {
					break
				}
			}
		}
	default:
		return Moment{}, fail("it has days and a time")
	}
	clock := fields[len(fields)-1]
	hour, minute, _ := strings.Cut(clock, ":")
	h, err1 := strconv.ParseUint(hour, 10, 8)
	m2, err2 := strconv.ParseUint(minute, 10, 8)
	if err1 != nil || err2 != nil || len(hour) > 2 || len(minute) != 2 || h > 23 || m2 > 59 {
		return Moment{}, fail(fmt.Sprintf("%q is not a time from 00:00 to 23:59", clock))
	}
	m.hour, m.minute = int(h), int(m2)
	return m, nil
}

func weekday(name string) int {
	for day := time.Sunday; day <= time.Saturday; day++ {
		if len(name) >= 3 && strings.EqualFold(name, day.String()[:min(len(name), len(day.String()))]) {
			return int(day)
		}
	}
	return -1
}

// last returns the last occurrence at or before a time; zero if the moment has no day.
func (m *Moment) last(at time.Time, zone *time.Location) time.Time {
	return m.find(at, zone, -1, func(t time.Time) bool { return !t.After(at) })
}

// next returns the first occurrence after a time; zero if the moment has no day.
func (m *Moment) next(at time.Time, zone *time.Location) time.Time {
	return m.find(at, zone, 1, func(t time.Time) bool { return t.After(at) })
}

// find checks one day after the other in a direction, beginning with the day before or after at.
func (m *Moment) find(at time.Time, zone *time.Location, direction int, is func(time.Time) bool) time.Time {
	year, month, day := at.In(zone).Date()
	for i := -1; i <= 8; i++ {
		// Clocks change at night, so noon exists on every day and has the right day of the week.
		noon := time.Date(year, month, day+i*direction, 12, 0, 0, 0, zone)
		if !m.days[noon.Weekday()] {
			continue
		}
		year, month, day := noon.Date()
		if t := calendar.First(time.Date(year, month, day, m.hour, m.minute, 0, 0, time.UTC), zone); is(t) {
			return t
		}
	}
	return time.Time{}
}

// zones caches time zones by name, because loading one reads and parses a file.
var zones sync.Map

func loadZone(name string) (*time.Location, error) {
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	if strings.EqualFold(name, "local") {
		return nil, errors.New("nodes may be in different ones")
	}
	zone, err := time.LoadLocation(name) // empty: UTC
	if err == nil {
		zones.Store(name, zone)
	}
	return zone, err
}

// schedule is a parsed core.ScaleSchedule.
type schedule struct {
	from, to Moment
	zone     *time.Location
}

func parseSchedule(s *core.ScaleSchedule) (p schedule, err error) {
	p.from, err = ParseMoment(s.From)
	if err != nil {
		return p, err
	}
	p.to, err = ParseMoment(s.To)
	if err != nil {
		return p, err
	}
	if p.from == p.to {
		return p, core.Errorf(core.CodeInvalid, "schedule %q begins and ends at the same time, %s", s.Name, s.From)
	}
	p.zone, err = loadZone(s.Zone)
	if err != nil {
		return p, zoneError(s.Zone, err)
	}
	return p, nil
}

func zoneError(name string, err error) error {
	return core.Errorf(core.CodeInvalid, "%q is not a time zone: %w", name, err).
		WithHint(`use a name of the IANA database, like "Europe/Berlin"`)
}

// CheckSchedule returns an error if the times or the zone of a schedule are not valid.
func CheckSchedule(s core.ScaleSchedule) error {
	_, err := parseSchedule(&s)
	return err
}

// active reports whether the schedule applies, and when that changes.
func (p *schedule) active(at time.Time) (is bool, until time.Time) {
	begun, ended := p.from.last(at, p.zone), p.to.last(at, p.zone)
	if begun.After(ended) {
		return true, p.to.next(at, p.zone)
	}
	return false, p.from.next(at, p.zone)
}

// Bounds are the minimum and maximum count of a service at a time.
type Bounds struct {
	Min, Max int
	// MinBy and MaxBy name the schedules that have set the values; empty: the declaration itself.
	MinBy, MaxBy string
	Until        time.Time // when the next schedule begins or ends; zero: there is none
}

// Clamp returns the count within the bounds.
func (b *Bounds) Clamp(count int) int { return min(max(count, b.Min), b.Max) }

// BoundsAt returns the bounds at a time. Of several schedules, the highest min and the lowest max apply. If these
// contradict each other, min wins. Schedules that are not valid are ignored.
func BoundsAt(spec *core.ScaleSpec, at time.Time) Bounds {
	b := Bounds{Min: spec.Min, Max: spec.Max}
	var minSet, maxSet bool
	for i := range spec.Schedules {
		s := &spec.Schedules[i]
		p, err := parseSchedule(s)
		if err != nil {
			continue
		}
		is, until := p.active(at)
		if b.Until.IsZero() || until.Before(b.Until) {
			b.Until = until
		}
		if !is {
			continue
		}
		if s.Min != nil && (!minSet || *s.Min > b.Min) {
			b.Min, b.MinBy, minSet = *s.Min, s.Name, true
		}
		if s.Max != nil && (!maxSet || *s.Max < b.Max) {
			b.Max, b.MaxBy, maxSet = *s.Max, s.Name, true
		}
	}
	if b.Min > b.Max {
		// A value of a schedule wins over one of the declaration. Of two values of schedules, min wins.
		if maxSet && !minSet {
			b.Min, b.MinBy = b.Max, b.MaxBy
		} else {
			b.Max, b.MaxBy = b.Min, b.MinBy
		}
	}
	return b
}

// Contradictions warns of each schedule whose max is below the min of another one at some time of the next week.
func Contradictions(spec *core.ScaleSpec, now time.Time) (warnings []string) {
	if spec == nil {
		return nil
	}

	for at := now; !at.IsZero() && at.Before(now.AddDate(0, 0, 7)); {
		b := BoundsAt(spec, at)
		for i := range spec.Schedules {
			s := &spec.Schedules[i]
			p, err := parseSchedule(s)
			if err != nil || s.Max == nil || *s.Max >= b.Min {
				continue
			}
			warning := fmt.Sprintf("the schedules %q (min = %d) and %q (max = %d) overlap, and then min wins",
				b.MinBy, b.Min, s.Name, *s.Max)
			if is, _ := p.active(at); is && !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
		at = b.Until
	}
	slices.Sort(warnings)
	return warnings
}

// Schedules evaluates the schedules of a service for the planner of rollouts.
type Schedules struct{ Spec *core.ScaleSpec }

// MaxAt returns how many instances the service may have at a time, and until when; zero: for ever.
func (s Schedules) MaxAt(at time.Time) (most int, until time.Time) {
	bounds := BoundsAt(s.Spec, at)
	return bounds.Max, bounds.Until
}
