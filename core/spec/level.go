package spec

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// parseShare reads a percentage or fraction: "70%" or 0.7. It rejects plain numbers from 1 on, because they are
// ambiguous.
func parseShare(what, text string) (float64, error) {
	compact := withoutSpaces(text)
	number, percent := strings.CutSuffix(compact, "%")
	n, err := strconv.ParseFloat(number, 64)
	switch {
	case err != nil || math.IsNaN(n) || math.IsInf(n, 0):
		return 0, fmt.Errorf(`%q must be a percentage or a fraction (examples: "70%%", 0.7), not %q`, what, text)
	case percent:
		return n / 100, nil
	case n >= 1:
		return 0, fmt.Errorf(`%q must be a percentage or a fraction, and the fraction %s means %s%%: for %s %% write "%s%%"`,
			what, compact, numberOf(n*100), compact, compact)
	}
	return n, nil
}

var rate = regexp.MustCompile(`^([0-9.]+)(/s|/sec|/second|rps|qps|/m|/min|/minute)$`)

// parseLevel reads a value of a measure, and converts it to the unit of core.Measured.
func parseLevel(measure core.ScaleMeasure, text string) (float64, error) {
	compact := withoutSpaces(text)
	number, percent := strings.CutSuffix(compact, "%")
	n, err := strconv.ParseFloat(number, 64)
	valid := err == nil && !math.IsNaN(n) && !math.IsInf(n, 0)
	switch measure {
	case core.MeasureCPU, core.MeasureMemory:
		return parseShare(string(measure), text)
	case core.MeasureLatency:
		if valid && !percent && n != 0 {
			return 0, fmt.Errorf(`a latency needs a unit: write "%sms" or "%ss"`, compact, compact)
		}
		d, err := ParseDuration(text)
		return d.Seconds(), err
	case core.MeasureRequests:
		if m := rate.FindStringSubmatch(strings.ToLower(compact)); m != nil {
			n, err = strconv.ParseFloat(m[1], 64)
			if err == nil && strings.HasPrefix(m[2], "/m") {
				n /= 60
			}
			return n, err
		}
	}
	switch {
	case !valid:
		return 0, fmt.Errorf("%q is not a number (example: %s)", text, exampleOf(measure))
	case percent && measure != core.MeasureQuery:
		return 0, fmt.Errorf("%q needs a number for each instance, not a percentage (example: %s)",
			measure, exampleOf(measure))
	case percent:
		return n / 100, nil
	}
	return n, nil
}

// levelText formats a value of a measure for parseLevel.
func levelText(measure core.ScaleMeasure, n float64) string {
	switch measure {
	case core.MeasureCPU, core.MeasureMemory:
		return shareText(n)
	case core.MeasureLatency:
		return time.Duration(math.Round(n * float64(time.Second))).String()
	}
	return numberOf(n)
}

func shareText(n float64) string { return numberOf(n*100) + "%" }

// numberOf formats a number without rounding errors: 0.07*100 is 7.
func numberOf(n float64) string {
	return strconv.FormatFloat(math.Round(n*1e9)/1e9, 'f', -1, 64)
}
