package backups

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// boundSite is a node whose services have directories of the machine.
type boundSite struct {
	*harness.Cluster
	disk, config, repository, password string
}

const extraTarget = `compute "process" "extra" { uid_range = "2031000000-2031000999" }`

func newBoundSite(t *testing.T) *boundSite {
	need.Root(t)
	disk, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(disk)) })
	harness.ScriptIn(t, disk, `chmod 755 .
		for d in pg uploads; do mkdir -m 700 $d; echo saved >$d/rows; chown -R daemon: $d; done`)

	s := &boundSite{Cluster: &harness.Cluster{T: t}, disk: disk, config: harness.Declare(t, "")}
	s.repository, s.password = harness.ResticPlace(t)
	s.configure("n1", disk, extraTarget)
	s.Cluster = harness.StartCluster(t, node.Options{Config: s.config}, func(string) {})
	return s
}

func (s *boundSite) configure(name, allowed, more string) {
	harness.FailOn(s.T, os.WriteFile(s.config, fmt.Appendf(nil, `node { name = %q }
volumes { allow = [%q] }
compute "process" "local" { allowed_users = ["daemon"] }
traffic "proxy" "local" {}
%s
`, name, allowed, more), 0o600))
}

// service returns one that copies the rows of a directory to the file with its name, at each start.
func (s *boundSite) service(name, dir string, isShared bool, more string) string {
	return fmt.Sprintf(`service %q {
  compute "process" {
    target  = "local"
    user    = "daemon"
    command = ["sh", "-c", "exec >>data/%[1]s 2>&1; cat data/rows; exec sleep 3600"]
  }
  volume "data" {
    path   = "data"
    source = %q
    shared = %t
  }
  rollout { bake = "0s" }
  %s
}
`, name, filepath.Join(s.disk, dir), isShared, more)
}

func (s *boundSite) backUp() {
	s.Must("backup", "init", s.repository, "-password-file", s.password)
	s.Must("backup", "create")
}

// replaceMachine starts an empty node, after a script has changed the disk.
func (s *boundSite) replaceMachine(script, name, allowed string) {
	harness.FailOn(s.T, s.Node.Teardown(s.Context()))
	harness.ScriptIn(s.T, s.disk, script)
	s.configure(name, allowed, "")
	s.Cluster = harness.StartCluster(s.T, node.Options{Config: s.config}, func(string) {})
}

func (s *boundSite) words(script string) string {
	return strings.Join(strings.Fields(harness.ScriptIn(s.T, s.disk, script)), " ")
}

func (s *boundSite) want(script, want string) {
	s.Helper()
	if got := s.words(script); got != want {
		s.Errorf("%s: %q, want %q", script, got, want)
	}
}

// setAside returns the directory with the former files that some output names.
func (s *boundSite) setAside(out string) string {
	s.Helper()
	found := regexp.MustCompile(`the former files of \S+ are in (\S+)`).FindStringSubmatch(out)
	if found == nil {
		s.Fatalf("nothing is set aside:\n%s", out)
	}
	return found[1]
}

// guideCommands returns the commands of the steps for a lost site, with the files of the test.
func (s *boundSite) guideCommands() (commands [][]string) {
	page, err := os.ReadFile(filepath.Join(harness.Built.Repository, "docs/data/emergencies.md"))
	harness.FailOn(s.T, err)
	_, steps, _ := strings.Cut(string(page), "\n## A lost site\n")
	steps, _, _ = strings.Cut(steps, "\n## ")

	files := strings.NewReplacer("s3:https://store.example/backups", s.repository, " password ", " "+s.password+" ",
		"store.env", harness.Declare(s.T, ""), "n1.tar", s.disk+"/n1.tar", "-all", "-all -yes")
	for _, line := range regexp.MustCompile(`(?m)^   instar (.*)$`).FindAllStringSubmatch(steps, -1) {
		commands = append(commands, strings.Fields(files.Replace(line[1])))
	}
	if len(commands) < 3 {
		s.Fatalf("the guide has the commands %q", commands)
	}
	return commands
}

// The new machine has the old name. It lacks a target and a permission, and another program has the port of a route.
func TestStepsForALostSite(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newBoundSite(t)
	listen := s.Listen
	s.ApplyDeclarations(s.service("db", "pg", false, "") + s.service("web", "uploads", true, "") + fmt.Sprintf(`
service "queue" {
  compute "process" {
    target  = "extra"
    command = ["sh", "-c", "echo start >>data/log; exec sleep 3600"]
  }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
}
service "mailer" {
  compute "process" {
    target  = "local"
    command = ["sleep", "3600"]
  }
  depends_on = ["queue"]
  rollout { bake = "0s" }
}
service "front" {
  compute "process" {
    target  = "local"
    command = [%q, "httpd", "-f", "-p", "127.0.0.1:${port.http}"]
  }
  port "http" {}
  health "tcp" { healthy_for = "1s" }
  route "front" { listen = %q }
  rollout { bake = "0s" }
}`, need.Program(t, "busybox"), listen))
	s.backUp()

	s.replaceMachine("rm -r pg uploads; mkdir -m 777 pg; echo cloned >pg/rows", "n1", s.disk+"/pg")
	other, err := net.Listen("tcp", listen)
	harness.FailOn(t, err)
	commands := s.guideCommands()
	out := s.MustFail(commands[0]...)
	t.Log(out)
	lacks, rest, _ := strings.Cut(out, "the rest is restored now")
	s.MustContain(lacks, `has no block compute "process" "extra"`, "does not let services use "+s.disk+"/uploads")
	s.MustContain(rest, "service db is healthy", "service queue does not serve", "service web does not serve",
		"mailer does not serve: it waits for service queue", "front does not serve: route front fails")
	s.want("ls -A; stat -c '%U %a' pg; cat pg/db", "pg daemon 700 saved saved")
	s.want("cd "+s.setAside(out)+"; grep -r .", "rows:cloned")

	harness.FailOn(t, other.Close())
	s.Must(commands[1]...)
	harness.ScriptIn(t, s.disk, "echo newer >pg/rows; tar -xOf n1.tar --exclude drivers >"+s.config)
	s.Restart()
	t.Log(s.Must(commands[0]...))
	s.want("cat pg/rows uploads/web "+s.Node.DataDir()+"/volumes/queue/data/1/log", "newer saved saved start start")
	for _, command := range commands[2:] {
		s.Must(command...)
	}
}

func TestRestoreOfDirectoriesInUse(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newBoundSite(t)
	s.ApplyDeclarations(s.service("db", "pg", false, `volume "wal" { path = "wal" }`) +
		s.service("web", "uploads", true, "") + s.service("worker", "uploads", true, ""))
	wal := s.Node.DataDir() + "/volumes/db/wal/1/rows"
	s.words("echo saved >" + wal)
	s.backUp()
	s.words("echo later | tee pg/rows uploads/rows " + wal)

	t.Log("all users of a directory restart")
	out := s.Must("backup", "restore", "web", "-yes")
	t.Log(out)
	s.want("cat "+s.setAside(out)+"/rows", "later")
	s.Await("both have started", func() bool { return s.words("cat uploads/w*") == "saved saved saved saved" })

	t.Log("no volume changes if one cannot")
	s.FailsSaying([]string{"backup", "restore", "db", "-volume", "typo", "-yes"}, "has no volume db/typo")
	elsewhere := t.TempDir()
	s.words("mv pg moved; ln -s " + elsewhere + " pg")
	s.FailsSaying([]string{"backup", "restore", "db", "-yes"}, "does not let services use")
	s.want("rm pg; mv moved pg; ls -A "+elsewhere+"; cat pg/rows "+wal, "later later")

	t.Log("instard dies between the two volumes")
	after, ended := s.Seq(), s.Start("backup", "restore", "db", "-yes")
	s.Event(after, "the restore", transferIs(core.TransferRestoring))
	harness.FailOn(t, s.Node.Kill())
	harness.FailOn(t, s.Node.Start(t.Context()))
	<-ended
	job := lastJob(&harness.BackedUp{Cluster: s.Cluster})
	s.want("cat pg/rows "+wal+" "+s.setAside(job.Result)+"/rows", "saved saved later")
	s.Await("one more start", func() bool { return s.words("cat pg/db") == "saved saved" })

	t.Log("one disk survives the machine")
	s.replaceMachine("rm -r uploads pg/db; echo newest >pg/rows", "n2", s.disk)
	t.Log(s.Must(append(s.guideCommands()[0], "-keep-directories")...))
	s.want("cat pg/db uploads/web", "newest saved saved")
}
