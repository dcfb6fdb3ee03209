package ui

import (
	"strings"
	"time"
	"unicode"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/spec"
)

// ReasonFlag is the flag -reason of commands that change something.
func ReasonFlag() cli.Flag {
	return &cli.StringFlag{Name: "reason", Usage: "why; kept in the audit log"}
}

// YesFlag is the flag -yes of commands that call Confirm.
func YesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation"}
}

// GlobalFlag reads a string flag wherever it was given on the command line.
func GlobalFlag(c *cli.Context, name string) string {
	for _, level := range c.Lineage() {
		if level.Command != nil && level.IsSet(name) {
			return level.String(name)
		}
	}
	return c.String(name)
}

// OneArgument returns the single positional argument.
func OneArgument(c *cli.Context, what string) (string, error) {
	if c.NArg() != 1 {
		return "", Usage("expected one argument (%s), got %d", what, c.NArg()).
			WithHint("%s -h shows an example", c.Command.HelpName)
	}
	return c.Args().First(), nil
}

// NoArgument refuses positional arguments.
func NoArgument(c *cli.Context) error {
	if c.Args().Present() {
		return Usage("unexpected argument %q", c.Args().First())
	}
	return nil
}

// ListFlag reads a repeatable flag whose values contain neither commas nor spaces, such as names. One value may also be
// a list of them.
func ListFlag(c *cli.Context, name string) []string {
	return strings.FieldsFunc(strings.Join(c.StringSlice(name), ","), func(r rune) bool {
		return r == ',' || unicode.IsSpace(r)
	})
}

// ParseTime reads a time, or a duration before now. A time without an offset is in zone.
func ParseTime(text string, zone *time.Location) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if d, err := spec.ParseDuration(text); err == nil {
		return time.Now().Add(-d), nil
	}

	// instar prints times with a space, and some with the name of their zone. Other names are ambiguous.
	plain := strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "T", 1)
	plain = strings.Replace(plain, " UTC", "Z", 1)
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		for _, offset := range []string{"", "Z07:00", " Z07:00", "Z0700", " Z0700", "Z07"} {
			isDayWithOffset := layout == time.DateOnly && offset != ""
			if t, err := time.ParseInLocation(layout+offset, plain, zone); err == nil && !isDayWithOffset {
				return t, nil
			}
		}
		if t, err := time.ParseInLocation(layout+" MST", plain, zone); err == nil && t.Location() == zone {
			return t, nil
		}
	}
	return time.Time{}, Usage("%q is not a valid time", text).
		WithHint("examples: 24h or 90d (ago), 2026-03-01, 2026-03-01T15:04:05Z")
}

// ParseDayOrTime reads a time in a zone. For a day, it returns the start, or with last the end of the day.
func ParseDayOrTime(text string, zone *time.Location, last bool) (time.Time, error) {
	if day, err := time.ParseInLocation(time.DateOnly, text, zone); err == nil {
		if last {
			day = day.AddDate(0, 0, 1)
		}
		return day, nil
	}
	return ParseTime(text, zone)
}
