package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// localSSH logs its arguments, and runs the command here, with a folder of the destination in place of /etc and /run.
const localSSH = `#!/bin/sh
printf '%s\n' "$*" >>"$HOME/arguments"
while [ "$1" != -- ]; do shift; done
export root=$HOME/${2#ops@}
[ -d "$root" ] || { echo "ssh: no route to $2" >&2; exit 255; }
exec sh -c "$(printf %s "$3" | sed "s|/etc/instar|$root|g; s|/run/|$root/|g")"
`

// cluster up joins daemons that run already, and logs in. e2e/host has real machines.
func TestClusterUpJoinsAndLogsIn(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	port, err := node.FreePort()
	harness.FailOn(t, err)
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.Voters, o.Host, o.API = 1, nil, port })
	for range 2 {
		_, err := m.Add(ctx)
		harness.FailOn(t, err)
	}
	home := t.TempDir()
	read := func(path string) string {
		data, err := os.ReadFile(path)
		harness.FailOn(t, err)
		return string(data)
	}
	const contexts, foreign = ".config/instar/contexts/", `{"ca": "of another cluster with this name"}`
	files := map[string]string{
		"ssh": localSSH, "sudo": "#!/bin/sh\nshift\nexec \"$@\"\n", "systemctl": "#!/bin/sh\necho active\n",
		contexts + "test.json": foreign,
	}
	for i, n := range m.Nodes {
		files[m.Names[i]+"/systemd/system/present"] = ""
		files[m.Names[i]+"/instard.hcl"] = fmt.Sprintf("data_dir = %q\n", n.DataDir()) + read(n.DataDir()+".hcl")
	}
	for name, text := range files {
		harness.FailOn(t, os.MkdirAll(filepath.Dir(filepath.Join(home, name)), 0o700))
		harness.FailOn(t, os.WriteFile(filepath.Join(home, name), []byte(text), 0o700))
	}
	run := func(line string, code int, want string) string {
		t.Helper()
		cmd := exec.CommandContext(ctx, filepath.Join(harness.Built.Bin, "instar"), strings.Fields(line)...)
		cmd.Dir, cmd.Env = home, []string{"HOME=" + home, "PATH=" + home + ":" + harness.Built.Bin + ":" + os.Getenv("PATH")}
		out, _ := cmd.CombinedOutput() // the code is compared
		found := regexp.MustCompile(want).Find(out)
		if cmd.ProcessState.ExitCode() != code || found == nil {
			t.Fatalf("instar %s: %s, want %d and %q:\n%s", line, cmd.ProcessState, code, want, out)
		}
		return string(found)
	}

	run("cluster up", 2, "expected")
	run("cluster up -network ten n1", 2, "not a valid network")
	run("cluster up -package ssh n1", 2, "not a Debian or RPM package")
	run("cluster upgrade missing.deb", 2, "no such file")
	run("cluster up -yes ops@n1 n2 n9", 1, "(?s)no route to ops@n9.*nothing was changed")
	run("cluster up -plan -o json ops@n1 n2", 0, `"join"`)
	run("cluster up ops@n1 n2", 2, "needs a confirmation")
	run("cluster up -yes ops@n2 n1 n3", 0, "(?s)n2: join.*context test-2.*has 3 nodes, and tolerates the loss of 1")
	token := run("whoami", 0, `admin-\w+`)
	run("cluster up ops@n1 n2 n3", 0, "(?s)(nothing to do.*){3}")
	run("whoami", 0, token)
	run("cluster up -settings nodes ops@n1 n2 n3", 2, "(?s)nodes has no settings.*configure -pull nodes")

	_, err = m.Nodes[0].CLI(ctx, "token", "revoke", token)
	harness.FailOn(t, err)
	run("cluster up ops@n1", 0, "context test-2")
	run("status", 0, "leader")
	saved := read(filepath.Join(home, contexts, "test-2.json"))
	if !strings.Contains(saved, "ops@n3") || read(filepath.Join(home, contexts, "test.json")) != foreign {
		t.Error("a destination is forgotten, or the context of another cluster has changed")
	}
	secret := regexp.MustCompile(`"token": "(.+)"`).FindStringSubmatch(saved)[1]
	arguments := read(filepath.Join(home, "arguments"))
	if strings.Contains(arguments, "instarjoin_") || strings.Contains(arguments, secret) {
		t.Error("a token is in the arguments of ssh")
	}

	planWithFetchedPackages(t, home, run)
}
