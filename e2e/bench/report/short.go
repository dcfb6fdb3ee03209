package report

import (
	"flag"
	"os"
	"strings"
)

// isShort is the flag -short.
var isShort bool

// ParseFlags parses the command line of a benchmark, and adds the flag -short. A short run only shows that the
// benchmark works: it takes seconds, judges no speed and writes no file. short has the flags of such a run, separated
// by spaces. Flags on the command line replace them.
func ParseFlags(short string) {
	_ = parseFlags(flag.CommandLine, os.Args[1:], short) // the command line exits on an error
}

func parseFlags(flags *flag.FlagSet, args []string, short string) error {
	flags.BoolVar(&isShort, "short", false, "only show that the benchmark works: "+short+"; writes no file")
	if err := flags.Parse(args); err != nil || !isShort {
		return err
	}
	return flags.Parse(append(strings.Fields(short), args...))
}

// IsShort reports whether this is a short run. Call ParseFlags first.
func IsShort() bool { return isShort }
