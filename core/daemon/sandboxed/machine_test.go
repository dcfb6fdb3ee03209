package sandboxed

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/restic"
)

func TestResticOfASandboxOnlyReads(t *testing.T) {
	const password = "it's $HOME\n`id`"
	script := resticScript(nil, restic.Invocation{
		Args: []string{"sh", "-c", `printf %s "$RESTIC_PASSWORD"`}, Env: []string{"a.b=c", "RESTIC_PASSWORD=" + password},
	})
	for command, isRun := range map[string]bool{
		"version": true, "restore --no-lock id": true, "key add": false, "init": false, "unlock": false, "backup .": false,
	} {
		out, err := exec.Command("sh", append([]string{"-c", script, "restic"}, strings.Fields(command)...)...).Output()
		if (err == nil) != isRun || (string(out) == password) != isRun {
			t.Errorf("restic %s: %q, %v", command, out, err)
		}
	}
}
