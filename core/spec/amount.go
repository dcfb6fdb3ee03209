package spec

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Amounts may be written in many ways, but not in ambiguous ones: "1G" of memory can mean powers of 1000 or of 1024, so
// the error shows how to write each.

// durationUnits are the units of time, in addition to those of Go.
var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": 24 * time.Hour, "day": 24 * time.Hour,
	"w": 7 * 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

var durationPart = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?)(\p{L}+)`)

// ParseDuration reads a duration as people write it: Go's "1h30m", and "1h 30m", "30 s", "2 days", "1d".
func ParseDuration(text string) (time.Duration, error) {
	compact := withoutSpaces(text)
	if d, err := time.ParseDuration(compact); err == nil {
		return d, nil
	}
	total := time.Duration(0)
	for rest := compact; rest != "" || compact == ""; {
		m := durationPart.FindStringSubmatch(rest)
		if m == nil {
			return 0, durationError(text)
		}
		unit, known := durationUnit(m[2])
		n, err := strconv.ParseFloat(m[1], 64)
		if !known || err != nil || n*float64(unit)+float64(total) >= math.MaxInt64 {
			return 0, durationError(text)
		}
		total += time.Duration(math.Round(n * float64(unit)))
		rest = rest[len(m[0]):]
	}
	return total, nil
}

// durationUnit finds a unit in upper or lower case, singular or plural. It rejects "M", which could mean months.
func durationUnit(word string) (time.Duration, bool) {
	if word == "M" {
		return 0, false
	}
	word = strings.ToLower(word)
	unit, known := durationUnits[word]
	if !known && len(word) > len("s") {
		unit, known = durationUnits[strings.TrimSuffix(word, "s")]
	}
	return unit, known
}

func durationError(text string) error {
	return fmt.Errorf("%q is not a valid duration: write a number with a unit (examples: 500ms, 30s, 1h30m, 7d)", text)
}

// withoutSpaces removes spaces, except between digits: "1 2" is not 12.
func withoutSpaces(text string) string {
	var out strings.Builder
	last, spaces := rune(0), false
	for _, r := range text {
		if unicode.IsSpace(r) || isOddSpace(r) {
			spaces = true
			continue
		}
		if spaces && unicode.IsDigit(last) && unicode.IsDigit(r) {
			out.WriteByte(' ')
		}
		out.WriteRune(r)
		last, spaces = r, false
	}
	return out.String()
}

var byteUnits = map[string]float64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
}

var amount = regexp.MustCompile(`^(-?[0-9]*\.?[0-9]*)(\p{L}*)$`)

// ParseBytes reads a number of bytes with an optional unit in any case: B, KiB, MiB, GiB, TiB (powers of 1024, also
// without the B), or kB, MB, GB, TB (powers of 1000).
func ParseBytes(text string) (int64, error) {
	m := amount.FindStringSubmatch(withoutSpaces(text))
	if m == nil {
		m = make([]string, 3)
	}
	unit := strings.ToLower(m[2])
	factor, ok := byteUnits[unit]
	n, err := strconv.ParseFloat(m[1], 64)
	if letter := strings.ToUpper(unit); err == nil && slices.Contains([]string{"K", "M", "G", "T"}, letter) {
		return 0, fmt.Errorf("the unit of %q is ambiguous: write %s%siB for powers of 1024, or %s%sB for powers of 1000",
			text, m[1], letter, m[1], letter)
	}
	if err != nil || !ok {
		return 0, fmt.Errorf("%q is not a valid number of bytes: write a number with B, KiB, MiB, GiB, TiB, kB, MB, "+
			"GB or TB (example: 64MiB)", text)
	}
	n *= factor
	if n != math.Trunc(n) || math.Abs(n) >= 1<<62 {
		return 0, fmt.Errorf("%q is not a whole number of bytes, or too large", text)
	}
	return int64(n), nil
}

// cpuUnits are the units of cpu, in thousandths of a core.
var cpuUnits = map[string]float64{
	"m": 1, "core": 1000, "cores": 1000, "cpu": 1000, "cpus": 1000, "vcpu": 1000, "vcpus": 1000,
}

// parseCPU reads a share of the processor in thousandths of a core: a number, or text with a unit such as "500m" and
// "0.5 cores".
func parseCPU(text string) (n int64, unit bool, err error) {
	m := amount.FindStringSubmatch(withoutSpaces(text))
	if m == nil {
		m = make([]string, 3)
	}
	factor, unit := cpuUnits[strings.ToLower(m[2])]
	if m[2] == "" {
		factor = 1
	}
	value, err := strconv.ParseFloat(m[1], 64)
	switch thousandths := math.Round(value*factor*1e6) / 1e6; {
	case err != nil || factor == 0 || math.Abs(thousandths) >= 1<<53:
		return 0, unit, fmt.Errorf(`%q is not a valid amount of cpu: write thousandths of a core (example: 500), or `+
			`a number with a unit (examples: "0.5 cores", "500m")`, text)
	case thousandths != math.Trunc(thousandths) && !unit:
		return 0, unit, fmt.Errorf(
			`without a unit, cpu is a whole number of thousandths of a core: for %s cores write "%s cores"`, m[1], m[1])
	case thousandths != math.Trunc(thousandths):
		return 0, unit, fmt.Errorf("%q is not a whole number of thousandths of a core", text)
	default:
		return int64(thousandths), unit, nil
	}
}
