package spec

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// weekdays begin with Monday, as in ranges.
var weekdays = []string{"Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"}

// dayGroups are words for several days.
var dayGroups = map[string]string{
	"daily": "", "everyday": "", "always": "", "weekdays": "Mon-Fri", "weekday": "Mon-Fri", "workdays": "Mon-Fri",
	"weekend": "Sat,Sun", "weekends": "Sat,Sun",
}

var (
	dashes = strings.NewReplacer("–", "-", "—", "-", "‐", "-", "‑", "-", "−", "-", ";", ",")
	clock  = regexp.MustCompile(`^([0-9]{1,2})[:.h]([0-9]{2})(:00)?$`)
	moment = regexp.MustCompile(`^(.*?)\s*([0-9]{1,2}[:.h][0-9]{2}(?::00)?)$`)
	twelve = regexp.MustCompile(`(?i)^(.*?)\s*([0-9]{1,2}(?:[:.][0-9]{2})?)\s*([ap])\.?m\.?$`)
)

// weekly is a time on certain days of the week.
type weekly struct {
	days   [7]bool // from Monday on
	minute int     // of the day
}

// normalMoment formats a time of the week in the canonical way: "Mon-Fri 07:45", "Sat,Sun 10:00", or "07:45" for every
// day. Days may be given as "Monday", "mon-fri" or "MO". It does not change invalid text.
func normalMoment(text string) string {
	if w, err := readMoment(text); err == nil {
		return w.String()
	}
	return text
}

// String formats three and more days in a row as a range, and omits the days if all are set.
func (w weekly) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %02d:%02d", daysText(w.days), w.minute/60, w.minute%60))
}

var dateTime = regexp.MustCompile(`^(\d{4}-\d{2}-\d{2})(?:\s+|[Tt])(\d{1,2})[:.h](\d{2})(?::00)?$`)

// normalTime formats a time of the week or a date with a time in the canonical way: "Fri 16:00", "2026-12-19 18:00".
func normalTime(text string) string {
	if m := dateTime.FindStringSubmatch(strings.TrimSpace(dashes.Replace(text))); m != nil {
		return fmt.Sprintf("%s %s%s:%s", m[1], "0"[:2-len(m[2])], m[2], m[3])
	}
	return normalMoment(text)
}

func readMoment(text string) (w weekly, err error) {
	text = strings.TrimSpace(dashes.Replace(text))
	if m := twelve.FindStringSubmatch(text); m != nil {
		return w, fmt.Errorf(`"%s %sm" is not supported, because 12 am and 12 pm are ambiguous: write a time from `+
			`00:00 to 23:59`, m[2], strings.ToLower(m[3]))
	}
	m := moment.FindStringSubmatch(text)
	if m == nil {
		return w, fmt.Errorf(`%q has no time: write days and a time (example: "Mon-Fri 07:45")`, text)
	}
	w.days, err = readDays(m[1])
	if err != nil {
		return w, err
	}
	t := clock.FindStringSubmatch(m[2])
	hour, _ := strconv.Atoi(t[1])
	minute, _ := strconv.Atoi(t[2])
	if hour == 24 && minute == 0 {
		next := weekly{}
		for i, is := range w.days {
			next.days[(i+1)%len(next.days)] = is
		}
		return w, fmt.Errorf(`24:00 is 00:00 of the next day: write %q`, next)
	}
	if hour > 23 || minute > 59 {
		return w, fmt.Errorf("%s is not a time from 00:00 to 23:59", m[2])
	}
	w.minute = hour*60 + minute
	return w, nil
}

const (
	minutesOfDay  = 24 * 60
	minutesOfWeek = 7 * minutesOfDay
)

// longNight finds a period that is unexpectedly longer than a day: a schedule from Friday evening to the mornings of
// Monday to Friday lasts the whole weekend. It returns the days on which the period begins and ends, or empty strings.
func longNight(from, to weekly) (begins, ends string) {
	short := false
	for i, is := range from.days {
		if !is {
			continue
		}
		length, day := minutesOfWeek, -1
		for j, ends := range to.days {
			if after := (j*minutesOfDay + to.minute - i*minutesOfDay - from.minute + minutesOfWeek) % minutesOfWeek; ends &&
				after > 0 && after < length {
				length, day = after, j
			}
		}
		if length <= minutesOfDay {
			short = true
		} else if day >= 0 {
			begins, ends = weekdays[i], weekdays[day]
		}
	}
	if !short {
		return "", ""
	}
	return begins, ends
}

// readDays reads days and ranges of days. An empty text means every day.
func readDays(text string) (days [7]bool, err error) {
	compact := strings.ToLower(strings.Join(strings.Fields(strings.ReplaceAll(text, ",", " , ")), " "))
	if group, is := dayGroups[strings.ReplaceAll(compact, " ", "")]; is {
		compact = strings.ToLower(group)
	}
	if compact == "" {
		for i := range days {
			days[i] = true
		}
		return days, nil
	}
	compact = strings.NewReplacer(" - ", "-", " -", "-", "- ", "-", " , ", ",").Replace(compact)
	for _, part := range strings.FieldsFunc(compact, func(r rune) bool { return r == ',' || r == ' ' }) {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, to := dayOf(first), dayOf(last)
		if from < 0 || to < 0 {
			unknown := first
			if from >= 0 {
				unknown = last
			}
			return days, fmt.Errorf("%q is not a day: use %s, or a range such as Mon-Fri", unknown, strings.Join(weekdays, ", "))
		}
		for day := from; ; day = (day + 1) % len(days) {
			days[day] = true
			if day == to {
				break
			}
		}
	}
	if days == ([7]bool{}) {
		return days, fmt.Errorf("%q contains no day", text)
	}
	return days, nil
}

// dayOf returns the index of a day from Monday on, by its English name or at least its first two letters; -1 if it is
// invalid.
func dayOf(name string) int {
	name = strings.TrimSuffix(name, ".")
	return slices.IndexFunc(weekdays, func(short string) bool {
		for day := time.Sunday; day <= time.Saturday; day++ {
			if full := strings.ToLower(day.String()); strings.HasPrefix(full, strings.ToLower(short)) {
				return len(name) >= 2 && (strings.HasPrefix(full, name) || full+"s" == name)
			}
		}
		return false
	})
}

// daysText formats days: "Mon-Fri", "Sat,Sun" or "Fri-Mon".
func daysText(days [7]bool) string {
	n := len(days)
	first := 0 // a day whose previous day is not set
	for first < n && (!days[first] || days[(first+n-1)%n]) {
		first++
	}
	if first == n {
		return ""
	}
	var parts []string
	for i := first; i < first+n; i++ {
		if !days[i%n] {
			continue
		}
		end := i
		for days[(end+1)%n] {
			end++
		}
		switch from, to := weekdays[i%n], weekdays[end%n]; end - i {
		case 0:
			parts = append(parts, from)
		case 1:
			parts = append(parts, from, to)
		default:
			parts = append(parts, from+"-"+to)
		}
		i = end
	}
	return strings.Join(parts, ",")
}
