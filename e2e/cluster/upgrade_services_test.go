package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// sshToNodes stands for ssh and dpkg, which e2e/host tests. It passes commands of the client to the real nodes. Its
// package breaks the program of the service on a node.
const sshToNodes = `#!/bin/sh
while [ "$1" != -- ]; do shift; done
node=$2
[ -n "$3" ] || exit 0
. ./$node.env
eval "set -- $3"
echo instar-output
case $4 in
*'instar "$@"') shift 6; exec instar "$@" ;;
*'echo "offered'*)
  echo "version $(instard version | cut -d ' ' -f 2)"
  printf 'service active\nprocessor all\noffered instar all 2\n'
  echo "installed $(cat $node.installed || echo 1)" ;;
*cluster.json*) echo "membership $(base64 -w 0 "$data/cluster.json")"; echo "time $(date +%s)" ;;
*force-confold*)
  echo 2 >$node.installed
  [ ! -e repaired ] || exit 0
  cd "$data/volumes/db-$node/data/1"; rm log; mkdir log; kill "$(cat pid)" ;;
esac
`

// Neither an upgrade nor a series of drains goes on to the next node while a service of the last one is broken.
func TestNextNodeWaitsForServices(t *testing.T) {
	soak.Only(t)
	m := harness.NewMaintained(t)
	write := func(name, text string) {
		harness.FailOn(t, os.WriteFile(filepath.Join(m.Dir, name), []byte(text), 0o700))
	}
	write("ssh", sshToNodes)
	write("instar.deb", "!<arch>\ndebian-binary")
	for i, name := range m.Names {
		write(name+".env", fmt.Sprintf("export INSTAR_ADDR=%s data=%s", m.Nodes[i].Address, m.Nodes[i].DataDir()))
		diary := harness.Diary{Name: "db-" + name, Volume: "data", Word: "$$ >data/pid; echo", More: harness.OnNode(name)}
		m.Must(t, "apply", "-yes", diary.Write(t, m.Dir))
	}

	run := func(code int, line, says string) {
		t.Helper()
		cmd := exec.Command(m.Nodes[0].Binary("instar"), strings.Fields(line)...)
		cmd.Dir, cmd.Env = m.Dir, append(m.Nodes[0].Environment(), "PATH="+m.Dir+":"+harness.Built.Bin+":/usr/bin:/bin")
		out, err := cmd.CombinedOutput()
		t.Logf("instar %s\n%s", line, out)
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), says) {
			t.Fatalf("%v, want the exit code %d and %q", err, code, says)
		}
	}

	const upgrade = "cluster upgrade -yes instar.deb n1 n2 n3"
	run(1, upgrade+" -timeout 20s", "instances are missing: db-")
	run(1, upgrade, "is not complete: instances are missing: db-")
	broken := strings.TrimSpace(harness.ScriptIn(t, m.Dir, "basename -s .installed *.installed"))
	if len(strings.Fields(broken)) != 1 {
		t.Fatalf("these nodes have the package: %s", broken)
	}

	drain := "node drain " + broken
	run(0, drain+" -interrupt -wait", "already before this drain")
	run(0, drain+" -undo", "instar "+drain+" -undo -wait")
	run(3, drain+" -undo -wait -timeout 5s", "db-"+broken+" (0 of 1 healthy)")

	harness.ScriptIn(t, m.Dir, ". ./"+broken+".env; touch repaired; rmdir $data/volumes/db-*/data/1/log")
	run(0, drain+" -undo -wait -timeout 5m", "takes instances again")
	harness.ScriptIn(t, m.Dir, ". ./"+broken+".env; kill -0 $(cat $data/volumes/db-*/data/1/pid)")
	run(0, upgrade, "version 2 runs on n1, n2 and n3")
}
