package spec

import (
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
)

// goDuration matches how a difference has a duration of a minute or more. Free text is in quotes there.
var goDuration = regexp.MustCompile(`^(\d+h)?\d+m0s$`)

// Readable returns a difference with its amounts as a declaration has them: "14GiB", "0.5 cores", "10m".
func Readable(d core.Diff) core.Diff {
	d.Old, d.New = readableValue(d.Path, d.Old), readableValue(d.Path, d.New)
	return d
}

func readableValue(path, value string) string {
	number, err := strconv.ParseInt(value, 10, 64)
	switch {
	case err == nil && path == "resources.memory":
		return memoryText(number)
	case err == nil && path == "resources.cpu":
		return cpuText(number)
	case goDuration.MatchString(value):
		if d, err := time.ParseDuration(value); err == nil {
			return DurationText(core.Duration(d))
		}
	}
	return value
}

// DurationText formats a duration without the units that are zero: "10m", "1h30m", "14d".
func DurationText(d core.Duration) string {
	const day = 24 * time.Hour
	if d.Std() > day && d.Std()%day == 0 {
		return fmt.Sprintf("%dd", d.Std()/day)
	}
	return durationText(d.Std())
}

// memoryText uses the largest unit of which the amount is a whole number.
func memoryText(bytes int64) string {
	for _, unit := range []struct {
		name string
		size int64
	}{
		{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10},
	} {
		if bytes%unit.size == 0 {
			return fmt.Sprint(bytes/unit.size, unit.name)
		}
	}
	return fmt.Sprint(bytes, " bytes")
}

func cpuText(thousandths int64) string {
	if thousandths == 1000 {
		return "1 core"
	}
	return strconv.FormatFloat(float64(thousandths)/1000, 'f', -1, 64) + " cores"
}
