package compute

import (
	"os"
	"testing"
)

func TestConsoleLineNamesTheCause(t *testing.T) {
	const initEnded = "[    7.074192] Kernel panic - not syncing: Attempted to kill init! exitcode=0x00000200\r\n" +
		"[    7.087435] RIP: 0033:0x461189\r\n"
	//nolint:lll // the lines are data
	for console, want := range map[string]string{
		"sh: can't open 'run'\r\n" + initEnded:                                `"sh: can't open 'run'"$`,
		"init: insmod virtio failed\r\n[    6.776368] reboot: Power down\r\n": `"init: insmod virtio failed"$`,
		initEnded: `"Kernel panic - not syncing: Attempted to kill init! exitcode=0x00000200"$`,
		"Booting from ROM...\r\n[    0.9] Kernel panic - not syncing: VFS: Unable to mount root fs\r\n": `Unable to mount root fs"$`,
	} {
		dir := t.TempDir()
		failOn(t, os.WriteFile(dir+"/"+consoleFile, []byte(console), 0o600))
		wantMatch(t, lastConsoleLine(dir), want)
	}
}
