package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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

// shell runs a script in a folder, with $REPOSITORY, and returns its standard output.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	repository, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}

	const prelude = `commit() { git add -A; git -c user.name=test -c user.email=test@example.com \
		-c commit.gpgsign=false commit -q --allow-empty -m change; }
		fails() { if "$@"; then echo "this has succeeded: $*" >&2; exit 1; fi; }
		`
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", prelude+script)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "REPOSITORY="+repository), t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestVersionFollowsTheChangelog(t *testing.T) {
	const dev = `-dev\.\d+\.g[0-9a-f]{8}`
	dir := t.TempDir()
	for _, step := range []struct{ script, want string }{
		{`printf '# Changelog\r\n## 1.0.0 (unreleased)\r\n## 0.9.0 (2026-01-01)\r\n' >CHANGELOG.md`, `1.0.0-dev.0.unknown`},
		{`git init -q; echo clone >.gitignore; commit`, `1.0.0` + dev},
		{`sed -i s/unreleased/2027-01-31/ CHANGELOG.md`, `1.0.0` + dev + `.dirty`},
		{`commit`, `1.0.0`},
		{`git clone -q --no-tags --depth 2 "file://$PWD" clone/2; cd clone/2`, `1.0.0`},
		{`sed -i s/01-31/02-01/ CHANGELOG.md`, `1.0.1` + dev + `.dirty`},
		{`commit; git tag v7.0.0`, `1.0.1` + dev},
		{`git clone -q --depth 1 "file://$PWD" clone/1; cd clone/1`, `1.0.1` + dev},
		{`echo '## Unreleased' >CHANGELOG.md`, `refused`},
		{`cd "$REPOSITORY"`, `\d+\.\d+\.\d+.*`},
	} {
		got := shell(t, dir, step.script+`; "$REPOSITORY/packaging/version" || echo refused`)
		if !regexp.MustCompile("^" + step.want + "$").MatchString(got) {
			t.Errorf("after %s: got %s, want %s", step.script, got, step.want)
		}
	}
}
