package compute

import (
	"os"
	"strings"
	"testing"
)

func TestLogSurvivesRotation(t *testing.T) {
	f := newLogFile(t.TempDir(), consoleFile)
	defer f.close()
	write := func(suffix, text string) { failOn(t, os.WriteFile(f.path+suffix, []byte(text), 0o600)) }
	read := func(hasEnded bool) string {
		lines, err := f.read(hasEnded)
		failOn(t, err)
		var all strings.Builder
		for _, l := range lines {
			all.WriteString(l.Text + ";")
		}
		return all.String()
	}
	write(".0", "\x1b[2J\x1b[0;32mone\r\n")
	write("", "two\nth")
	wantMatch(t, read(false), "^one;two;$")
	failOn(t, os.Rename(f.path, f.path+".1"))
	write(".0", "ree\n")
	write("", "four\xff\nfive")
	wantMatch(t, read(false), `^three;four\?;$`)
	wantMatch(t, read(true), "^five;$")
}

func TestKernelPanicIsReported(t *testing.T) {
	dir := t.TempDir()
	failOn(t, os.WriteFile(dir+"/"+consoleFile,
		[]byte("[ 0.9] Kernel panic - not syncing: no init\r\n[ 0.9] Call Trace:\r\n"), 0o600))
	wantMatch(t, lastConsoleLine(dir), `"Kernel panic - not syncing: no init"$`)
}
