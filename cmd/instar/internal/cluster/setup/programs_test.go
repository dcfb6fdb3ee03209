package setup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Like the real ones, these package managers install nothing if one name is unknown.
func TestProgramsThatTheSourcesLack(t *testing.T) {
	for name, c := range map[string]struct{ manager, unknown, restic, installed, remedy string }{
		"Debian 12":           {"apt-get", "none", "0.14.0", "rsync restic keepalived", "<nil>"},
		"Ubuntu 22.04":        {"apt-get", "none", "0.12.1", "rsync restic keepalived", "0.12.1 is too old"},
		"RHEL 9 without EPEL": {"dnf", "restic", "", "rsync keepalived", "EPEL"},
	} {
		dir := t.TempDir()
		for program, text := range map[string]string{
			c.manager: `all="$*"; case $all in *` + c.unknown + `*) echo no match; exit 1;; *update) exit;; esac
				echo "${all##* install }" >>installed`,
			"restic": "echo restic " + c.restic, "flock": `shift 2; exec "$@"`,
			"mktemp": "echo log", "rm": "", "sh": `/bin/sh "$@"`,
			"grep": `PATH=/usr/bin:/bin grep "$@"`, "tail": `PATH=/usr/bin:/bin tail "$@"`,
		} {
			if err := os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+text), 0o700); err != nil {
				t.Fatal(err)
			}
		}

		cmd := exec.Command("/bin/sh", "-ec", programsScript, "sh", "rsync", "restic", "keepalived")
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir}
		out, err := cmd.Output()
		installed, _ := os.ReadFile(filepath.Join(dir, "installed"))
		lacks := fmt.Sprint(explainLacks(&machine{format: "rpm"}, string(out)))
		got := strings.Join(strings.Fields(string(installed)), " ")
		if err != nil || got != c.installed || !strings.Contains(lacks, c.remedy) {
			t.Errorf("%s: %v; installed: %s; %s", name, err, got, lacks)
		}
	}
}
