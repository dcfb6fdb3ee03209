package scale

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func ptr[T any](v T) *T { return &v }

func at(t *testing.T, zone, text string) time.Time {
	t.Helper()
	location, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	when, err := time.ParseInLocation("2006-01-02 15:04:05", text, location)
	if err != nil {
		t.Fatal(err)
	}
	return when
}

func TestBoundsOfSchedules(t *testing.T) {
	t.Parallel()
	office := core.ScaleSchedule{
		Name: "office", From: "Mon-Fri 07:45", To: "Mon-Fri 18:00", Zone: "Europe/Berlin", Min: ptr(10),
	}
	night := core.ScaleSchedule{Name: "night", From: "Mon-Fri 22:00", To: "06:00", Zone: "Europe/Berlin", Max: ptr(3)}
	weekend := core.ScaleSchedule{Name: "weekend", From: "Fri 20:00", To: "Mon 06:00", Zone: "Europe/Berlin", Max: ptr(5)}
	gap := core.ScaleSchedule{Name: "gap", From: "02:30", To: "04:00", Zone: "Europe/Berlin", Min: ptr(9)}
	back := core.ScaleSchedule{Name: "back", From: "01:00", To: "02:30", Zone: "Europe/Berlin", Min: ptr(9)}
	midnight := core.ScaleSchedule{Name: "midnight", From: "Sun 00:00", To: "Sun 02:00", Zone: "Africa/Cairo", Min: ptr(9)}
	friday := core.ScaleSchedule{Name: "friday", From: "Fri 00:00", To: "Fri 02:00", Zone: "Africa/Cairo", Min: ptr(9)}
	for _, c := range []struct {
		what      string
		schedules []core.ScaleSchedule
		zone, at  string
		min, max  int
		until     string // RFC 3339 in UTC
	}{
		{"before work", []core.ScaleSchedule{office}, "Europe/Berlin", "2026-06-01 07:44:59", 2, 40, "2026-06-01T05:45:00Z"},
		{"work begins", []core.ScaleSchedule{office}, "Europe/Berlin", "2026-06-01 07:45:00", 10, 40, "2026-06-01T16:00:00Z"},
		{"work ends", []core.ScaleSchedule{office}, "Europe/Berlin", "2026-06-01 18:00:00", 2, 40, "2026-06-02T05:45:00Z"},
		{
			"Friday evening",
			[]core.ScaleSchedule{office},
			"Europe/Berlin", "2026-06-05 18:30:00", 2, 40,
			"2026-06-08T05:45:00Z",
		},
		{"Saturday", []core.ScaleSchedule{office}, "Europe/Berlin", "2026-06-06 09:00:00", 2, 40, "2026-06-08T05:45:00Z"},
		{
			"winter, an hour later in UTC",
			[]core.ScaleSchedule{office},
			"UTC", "2026-12-01 06:45:00", 10, 40,
			"2026-12-01T17:00:00Z",
		},
		{"summer, the same hour", []core.ScaleSchedule{office}, "UTC", "2026-06-01 16:30:00", 2, 40, "2026-06-02T05:45:00Z"},
		{"over midnight", []core.ScaleSchedule{night}, "Europe/Berlin", "2026-06-02 01:00:00", 2, 3, "2026-06-02T04:00:00Z"},
		{
			"the night to Saturday",
			[]core.ScaleSchedule{night},
			"Europe/Berlin", "2026-06-06 05:59:59", 2, 3,
			"2026-06-06T04:00:00Z",
		},
		{
			"the night to Sunday",
			[]core.ScaleSchedule{night},
			"Europe/Berlin", "2026-06-07 01:00:00", 2, 40,
			"2026-06-08T20:00:00Z",
		},
		{
			"over a weekend",
			[]core.ScaleSchedule{weekend},
			"Europe/Berlin", "2026-06-07 12:00:00", 2, 5,
			"2026-06-08T04:00:00Z",
		},
		{
			"two at a time",
			[]core.ScaleSchedule{night, weekend},
			"Europe/Berlin", "2026-06-05 23:00:00", 2, 3,
			"2026-06-06T04:00:00Z",
		},
		// 2026-03-29: 02:00 → 03:00. 02:30 does not exist, so 03:00 counts.
		{
			"before clocks are set forward",
			[]core.ScaleSchedule{gap},
			"UTC", "2026-03-29 00:59:59", 2, 40,
			"2026-03-29T01:00:00Z",
		},
		{"clocks are set forward", []core.ScaleSchedule{gap}, "UTC", "2026-03-29 01:00:00", 9, 40, "2026-03-29T02:00:00Z"},
		// 2026-10-25: 03:00 → 02:00. 02:30 comes twice; the first counts.
		{"02:30 for the first time", []core.ScaleSchedule{back}, "UTC", "2026-10-25 00:29:59", 9, 40, "2026-10-25T00:30:00Z"},
		{"and then not again", []core.ScaleSchedule{back}, "UTC", "2026-10-25 00:30:00", 2, 40, "2026-10-26T00:00:00Z"},
		{
			"and then not again, for the second time",
			[]core.ScaleSchedule{back},
			"UTC", "2026-10-25 01:15:00", 2, 40,
			"2026-10-26T00:00:00Z",
		},
		// Cairo sets its clocks forward at midnight: 2026-04-24 00:00 → 01:00 is a Friday without a 00:00.
		{"a day without midnight", []core.ScaleSchedule{friday}, "UTC", "2026-04-23 22:00:00", 9, 40, "2026-04-23T23:00:00Z"},
		{"a day with one", []core.ScaleSchedule{midnight}, "UTC", "2026-04-25 21:00:00", 9, 40, "2026-04-25T23:00:00Z"},
	} {
		spec := core.ScaleSpec{Min: 2, Max: 40, Schedules: c.schedules}
		got := BoundsAt(&spec, at(t, c.zone, c.at))
		if until := got.Until.UTC().Format(time.RFC3339); got.Min != c.min || got.Max != c.max || until != c.until {
			t.Errorf("%s: %d to %d until %s, should be %d to %d until %s",
				c.what, got.Min, got.Max, until, c.min, c.max, c.until)
		}
	}
}

func TestBoundsThatContradictEachOther(t *testing.T) {
	t.Parallel()
	all := func(name string, least, most *int) core.ScaleSchedule {
		return core.ScaleSchedule{Name: name, From: "00:00", To: "23:59", Min: least, Max: most}
	}
	now := at(t, "UTC", "2026-06-01 12:00:00")
	for _, c := range []struct {
		what      string
		schedules []core.ScaleSchedule
		want      Bounds
	}{
		{
			"a min over the declared max",
			[]core.ScaleSchedule{all("a", ptr(50), nil)},
			Bounds{Min: 50, Max: 50, MinBy: "a", MaxBy: "a"},
		},
		{
			"a max under the declared min",
			[]core.ScaleSchedule{all("a", nil, ptr(1))},
			Bounds{Min: 1, Max: 1, MinBy: "a", MaxBy: "a"},
		},
		{
			"two schedules: min holds",
			[]core.ScaleSchedule{all("a", ptr(9), nil), all("b", nil, ptr(4))},
			Bounds{Min: 9, Max: 9, MinBy: "a", MaxBy: "a"},
		},
		{
			"the highest min, the lowest max",
			[]core.ScaleSchedule{all("a", ptr(1), ptr(9)), all("b", ptr(3), ptr(20))},
			Bounds{Min: 3, Max: 9, MinBy: "b", MaxBy: "a"},
		},
	} {
		spec := core.ScaleSpec{Min: 2, Max: 40, Schedules: c.schedules}
		got := BoundsAt(&spec, now)
		got.Until = (time.Time{})
		if got != c.want {
			t.Errorf("%s: %+v, should be %+v", c.what, got, c.want)
		}
	}
}

func TestSchedulesThatCannotBeRead(t *testing.T) {
	t.Parallel()
	good := core.ScaleSchedule{Name: "s", From: "Mon-Fri 7:45", To: "sat,SUNDAY 00:00", Zone: "America/New_York"}
	if err := CheckSchedule(good); err != nil {
		t.Error(err)
	}
	for _, bad := range []string{
		"", "Mon", "Mon-Fri", "Mo 07:45", "Mon-Foo 07:45", "Mon,,Tue 07:45", "Mon 24:00", "Mon 7:5", "Mon 07:60",
		"Mon -1:00", "Mon +7:45", "Mon 07:45 CET", "Monkey 07:45",
	} {
		s := good
		s.From = bad
		if core.CodeOf(CheckSchedule(s)) != core.CodeInvalid {
			t.Errorf("%q is taken for a time", bad)
		}
	}
	for _, bad := range []string{"Local", "local", "Berlin", "../../etc/passwd", "CEST+1"} {
		s := good
		s.Zone = bad
		if core.CodeOf(CheckSchedule(s)) != core.CodeInvalid {
			t.Errorf("%q is taken for a time zone", bad)
		}
	}
	s := good
	s.To = s.From
	if core.CodeOf(CheckSchedule(s)) != core.CodeInvalid {
		t.Error("a schedule of no length is taken")
	}
}

func TestContradictions(t *testing.T) {
	t.Parallel()
	office := core.ScaleSchedule{Name: "office", From: "Mon-Fri 08:00", To: "Mon-Fri 18:00", Min: ptr(3)}
	for _, c := range []struct {
		from, to, zone string
		max, want      int
	}{
		{"Fri 17:59", "Sat 06:00", "UTC", 2, 1},
		{"12:00", "13:00", "UTC", 2, 1}, // five times a week
		{"12:00", "13:00", "UTC", 3, 0},
		{"18:00", "08:00", "UTC", 0, 0},
		{"18:00", "08:00", "Europe/Berlin", 0, 1},
	} {
		quiet := core.ScaleSchedule{Name: "quiet", From: c.from, To: c.to, Zone: c.zone, Max: &c.max}
		spec := core.ScaleSpec{Min: 2, Max: 9, Schedules: []core.ScaleSchedule{office, quiet}}
		if got := Contradictions(&spec, at(t, "UTC", "2026-06-06 12:00:00")); len(got) != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// The count goes through two days of random schedules, and is compared with their bounds at each quarter of an hour.
func TestCountWithOnlySchedulesIsTheirMin(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		c := newChance(seed)
		spec := hpaSpec()
		spec.Min, spec.Max, spec.In.Window, spec.Out.Most = c.IntN(3), 9, 0, nil
		for i := range 1 + c.IntN(3) {
			from := c.IntN(24)
			s := core.ScaleSchedule{
				Name: strconv.Itoa(i), From: fmt.Sprintf("%02d:00", from), To: fmt.Sprintf("%02d:30", (from+c.IntN(12))%24),
			}
			if limit := ptr(c.IntN(8)); c.IntN(3) > 0 {
				s.Min = limit
			} else {
				s.Max = limit
			}
			spec.Schedules = append(spec.Schedules, s)
		}

		in := Input{Scaling: core.Scaling{Spec: spec}, At: at(t, "UTC", "2026-06-01 00:00:00"), Count: c.IntN(9)}
		for range 2 * 24 * 4 {
			d := Decide(&in)
			if want := BoundsAt(&spec, in.At).Min; d.To != want {
				t.Fatalf("seed %d at %s: want %d, got %s", seed, in.At, want, d.Text)
			}
			in.Count, in.At = d.To, in.At.Add(15*time.Minute)
		}
	}
}
