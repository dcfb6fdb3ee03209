package compute

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// kernelLine matches a message of Linux, which begins with the time since the boot.
var kernelLine = regexp.MustCompile(`^\[ *\d+\.\d+\] `)

// lastConsoleLine returns the end of a message about a guest that has failed, or "" if its console is empty. It quotes
// the line that names the cause. If the guest's programs have ended it, that is their last line, not the kernel's.
func lastConsoleLine(dir string) string {
	f := newLogFile(dir, consoleFile)
	defer f.close()
	lines, _ := f.read(true) // the message is also useful without them
	var last, lastOfPrograms string
	for _, l := range lines {
		if _, cause, found := strings.Cut(l.Text, "Kernel panic"); found {
			last = "Kernel panic" + cause
			break
		}
		if strings.TrimSpace(l.Text) == "" {
			continue
		}
		last = l.Text
		if !kernelLine.MatchString(last) {
			lastOfPrograms = last
		}
	}
	if strings.Contains(last, "Attempted to kill init") || strings.Contains(last, "] reboot: ") {
		last = cmp.Or(lastOfPrograms, last)
	}
	if last == "" {
		return ""
	}
	return fmt.Sprintf("; its console says %.200q", last)
}
