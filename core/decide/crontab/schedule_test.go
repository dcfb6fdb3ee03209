package crontab_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/decide/crontab"
)

// next returns the next times after a moment, in local time.
func next(t *testing.T, text, zone, from string, n int) string {
	t.Helper()
	s, err := crontab.ParseSchedule(text, zone)
	if err != nil {
		t.Fatal(err)
	}
	at, err := time.Parse(time.RFC3339, from)
	if err != nil {
		t.Fatal(err)
	}
	location, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for range n {
		at = s.Next(at)
		out = append(out, at.In(location).Format("Jan2 15:04 MST"))
	}
	return strings.Join(out, ", ")
}

// Clocks in Berlin are set from 02:00 to 03:00 on 29 March 2026, and from 03:00 to 02:00 on 25 October.
func TestNext(t *testing.T) {
	for _, test := range []struct{ text, zone, from, want string }{
		{"0 3 * * *", "UTC", "2026-12-22T02:59:59Z", "Dec22 03:00 UTC, Dec23 03:00 UTC, Dec24 03:00 UTC"},
		{"0 3 * * *", "UTC", "2026-12-22T03:00:00Z", "Dec23 03:00 UTC, Dec24 03:00 UTC, Dec25 03:00 UTC"},
		{"*/20 9 * * Mon-Fri", "Europe/Berlin", "2026-12-18T08:30:00Z", "Dec18 09:40 CET, Dec21 09:00 CET, Dec21 09:20 CET"},
		{"30 2 * * *", "Europe/Berlin", "2026-03-28T00:00:00Z", "Mar28 02:30 CET, Mar29 03:00 CEST, Mar30 02:30 CEST"},
		{"0,30 2 * * *", "Europe/Berlin", "2026-03-28T23:00:00Z", "Mar29 03:00 CEST, Mar30 02:00 CEST, Mar30 02:30 CEST"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", "Oct25 02:30 CEST, Oct26 02:30 CET, Oct27 02:30 CET"},
		{"30 * * * *", "Europe/Berlin", "2026-10-24T23:31:00Z", "Oct25 02:30 CEST, Oct25 02:30 CET, Oct25 03:30 CET"},
		{"30 * * * *", "Europe/Berlin", "2026-03-28T23:31:00Z", "Mar29 01:30 CET, Mar29 03:30 CEST, Mar29 04:30 CEST"},
		{"0 0 29 2 *", "UTC", "2026-01-01T00:00:00Z", "Feb29 00:00 UTC, Feb29 00:00 UTC, Feb29 00:00 UTC"},
		{"0 3 * * 7", "UTC", "2026-12-22T12:00:00Z", "Dec27 03:00 UTC, Jan3 03:00 UTC, Jan10 03:00 UTC"},
		{"0 3 * * Sat-Sun", "UTC", "2026-12-22T12:00:00Z", "Dec26 03:00 UTC, Dec27 03:00 UTC, Jan2 03:00 UTC"},
		{"0 3 * * 1,5-7/2", "UTC", "2026-12-22T12:00:00Z", "Dec25 03:00 UTC, Dec27 03:00 UTC, Dec28 03:00 UTC"},
		{"0 3 * * 4-7/2", "UTC", "2026-12-22T12:00:00Z", "Dec24 03:00 UTC, Dec26 03:00 UTC, Dec31 03:00 UTC"},
		{"@daily", "America/Sao_Paulo", "2026-12-22T12:00:00Z", "Dec23 00:00 -03, Dec24 00:00 -03, Dec25 00:00 -03"},
	} {
		if got := next(t, test.text, test.zone, test.from, 3); got != test.want {
			t.Errorf("%q after %s: %s\nwant %s", test.text, test.from, got, test.want)
		}
	}
}

func TestDue(t *testing.T) {
	s, err := crontab.ParseSchedule("* * * * *", "UTC")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 12, 22, 12, 0, 30, 0, time.UTC)
	for _, test := range []struct {
		ago  time.Duration
		want int
	}{{20 * time.Second, 0}, {31 * time.Second, 1}, {time.Hour, 60}} {
		newest, count := s.Due(now.Add(-test.ago), now)
		if count != test.want || count > 0 && !newest.Equal(now.Truncate(time.Minute)) {
			t.Errorf("%s ago: %d, newest %s; want %d", test.ago, count, newest, test.want)
		}
	}
	if newest, count := s.Due(now.AddDate(-1, 0, 0), now); count < 10_000 || count > 11_000 ||
		!newest.Equal(now.Truncate(time.Minute)) {
		t.Errorf("after a year: %d, newest %s", count, newest)
	}
}

func TestRefusedSchedules(t *testing.T) {
	for _, test := range [][3]string{
		{"0 3 * *", "UTC", "5 fields"},
		{"0 25 * * *", "UTC", "25"},
		{"0 3 * * 8", "UTC", "8"},
		{"0 0 31 2 *", "UTC", "does not exist"},
		{"@every 5m", "UTC", "no fixed times"},
		{"CRON_TZ=Asia/Tokyo 0 3 * * *", "UTC", "declare it as zone"},
		{"TZ=", "UTC", "zone"},
		{"", "UTC", "not a schedule"},
		{"0 3 * * *", "Mars/Olympus", "not a time zone"},
		{"0 3 * * *", "Local", "different ones"},
	} {
		if _, err := crontab.ParseSchedule(test[0], test[1]); err == nil || !strings.Contains(err.Error(), test[2]) {
			t.Errorf("%q in %q: %v, want %q", test[0], test[1], err, test[2])
		}
	}
}
