package packaging

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// goreleaser ignores the commit if this command of Git fails.
func TestPackagesAreBuiltWithARemote(t *testing.T) {
	script, err := filepath.Abs("with-remote")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-ec", `git init -q
		git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q --allow-empty -m first
		"$0" git ls-remote --get-url
		git remote add origin /own
		"$0" git ls-remote --get-url`, script)
	cmd.Dir = t.TempDir()

	out, err := cmd.CombinedOutput()
	if err != nil || !strings.HasSuffix(string(out), "instar\n/own\n") {
		t.Errorf("%v:\n%s", err, out)
	}
}
