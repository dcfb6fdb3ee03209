package compose

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// These tests run each project of testdata/beside under Compose v2, and then under instar. testdata/beside/README.md
// describes a project.

const besideDir = "testdata/beside"

func TestBesideCompose(t *testing.T) {
	soak.Only(t)
	newJudge(t, 1).compareAll("one-node", 5)
}

func TestBesideComposeWithARestartOfTheEngine(t *testing.T) {
	soak.Only(t)
	newJudge(t, 1).compareAll("engine", 1)
}

func TestBesideComposeOnThreeNodes(t *testing.T) {
	soak.Only(t)
	newJudge(t, 3).compareAll("three-nodes", 2)
}

func TestBesideComposeWithDebiansPackages(t *testing.T) {
	soak.Only(t)
	j := newJudge(t, 1)
	debian := distro.Site{Engine: j.engines[0], Dir: j.dir}
	harness.FailOn(t, debian.Import(t.Context(), "127.0.0.1:1/debian:1",
		"busybox", "rabbitmq-server", "amqp-tools", "mariadb-server", "wordpress", "wordpress-theme-twentytwentythree"))
	j.compareAll("debian", 1)
}

// judge is a site with Compose v2 on its first machine, and with a client whose address is not a private one.
type judge struct {
	*site
	env []string // of scripts
}

func newJudge(t *testing.T, machines int) *judge {
	compose := harness.DevelopmentTool(t, "docker-compose")
	j := &judge{site: newSiteWith(t, machines, siteOptions{
		target: `allowed_publish = ["25", "8000-8999"]`,
		// Machine N has FOLDER.N in place of the folder. Questions to DNS end at the outside client.
		setUp: `[ $N = 1 ] || { mkdir -p "$0.$N"; mount --bind "$0.$N" "$0"; }
			echo nameserver 198.51.100.2 >"$0.resolv"; mount --bind "$0.resolv" /etc/resolv.conf`,
	})}

	outside := filepath.Base(j.engines[0].Namespace()) + "-outside"
	j.shell("ip netns add " + outside)
	t.Cleanup(func() { j.shell("ip netns del " + outside) })
	j.shell(fmt.Sprintf(`ip -n %[1]s link add outside up type veth peer name eth0 netns %[2]s
		ip -n %[1]s address add 198.51.100.1/24 dev outside
		ip -n %[2]s address add 198.51.100.2/24 dev eth0
		ip -n %[2]s link set eth0 up`, filepath.Base(j.engines[0].Namespace()), outside))

	var endpoints []string
	for _, engine := range j.engines {
		endpoints = append(endpoints, engine.Endpoint)
		harness.LoadImage(t, engine, "busybox:1", applets())
	}
	harness.LoadNginxImage(t, j.engines[0])

	steps, err := filepath.Abs(filepath.Join(besideDir, "steps.sh"))
	harness.FailOn(t, err)
	j.env = append(j.Nodes[0].Environment(), "STEPS="+steps, "COMPOSE="+compose, "INSTAR="+j.Nodes[0].Binary("instar"),
		"OUTSIDE="+outside, "ENGINES="+strings.Join(endpoints, " "), "DOCKER_HOST="+endpoints[0], "DOCKER_CONTEXT=",
		"DOCKER_CONFIG="+t.TempDir(), "DOCKER_BUILDKIT=0", "PATH="+os.Getenv("PATH"), "SITE="+j.dir)
	return j
}

// applets returns the links for the commands that projects use beyond those of every image.
func applets() (files []dockertest.File) {
	for name := range strings.FieldsSeq("ash false hostname ip md5sum ping stat tail test top") {
		files = append(files, dockertest.File{Path: "bin/" + name, Link: "busybox"})
	}
	return files
}

// sideBySide runs subtests, some at a time. They mostly wait, so the number of processors is no limit.
func sideBySide(t *testing.T, names []string, atOnce int, test func(t *testing.T, name string)) {
	var group sync.WaitGroup
	turns := make(chan struct{}, atOnce)
	for _, name := range names {
		turns <- struct{}{}
		group.Go(func() {
			defer func() { <-turns }()
			t.Run(name, func(t *testing.T) { test(t, name) })
		})
	}
	group.Wait()
}

func (j *judge) compareAll(folder string, atOnce int) {
	entries, err := os.ReadDir(filepath.Join(besideDir, folder))
	harness.FailOn(j.T, err)
	var names []string
	for _, entry := range entries {
		names = append(names, strings.TrimSuffix(entry.Name(), ".txtar"))
	}

	sideBySide(j.T, names, atOnce, func(t *testing.T, name string) {
		project, err := txtar.ParseFile(filepath.Join(besideDir, folder, name+".txtar"))
		harness.FailOn(t, err)
		j.compare(t, name, project)
	})
}

func (j *judge) compare(t *testing.T, name string, project *txtar.Archive) {
	parts := map[string]string{}
	for _, f := range project.Files {
		parts[f.Name] = string(f.Data)
	}
	run := func(tool string) (seen, log string) {
		dir := filepath.Join(j.dir, name)
		harness.FailOn(t, os.RemoveAll(dir))
		harness.FailOn(t, txtar.Write(project, dir))
		return j.run(t, tool, dir, string(project.Comment))
	}

	want, log := run("compose")
	if want != parts["seen"] {
		t.Errorf("the project does not show what it should. Under Compose:\n%s\nwant:\n%s\n%s", want, parts["seen"], log)
	}

	got, log := run("instar")
	want = withDifferences(want, parts["differs"])
	if got != want {
		t.Errorf("under instar:\n%s\nwant:\n%s", got, want)
	}
	for text := range strings.Lines(parts["says"]) {
		if !strings.Contains(log, strings.TrimSpace(text)) {
			t.Errorf("instar does not say: %s", text)
		}
	}
	t.Log(log)
}

// withDifferences replaces the observations that have the labels of some others.
func withDifferences(seen, differences string) string {
	var out strings.Builder
	for line := range strings.Lines(seen) {
		label, _, _ := strings.Cut(line, ":")
		for other := range strings.Lines(differences) {
			if strings.HasPrefix(other, label+":") {
				line = other
			}
		}
		out.WriteString(line)
	}
	return out.String()
}

// run runs a script in the folder of a project, and returns its observations and all other output.
func (j *judge) run(t *testing.T, tool, dir, script string) (seen, log string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*harness.Patience)
	defer cancel()

	out, rest := &observations{t: t, engine: j.engines[0], dir: dir}, &strings.Builder{}
	command := exec.CommandContext(ctx, "bash", "-ec", ". \"$STEPS\"\n"+script)
	command.Dir, command.Env = dir, append([]string{"TOOL=" + tool}, j.env...)
	command.Stdout, command.Stderr, command.WaitDelay = out, rest, time.Second
	if err := command.Run(); err != nil {
		t.Fatalf("under %s: %v\n%s\n%s", tool, err, &out.text, rest)
	}
	return out.text.String(), rest.String()
}

// observations collects what a script has seen, and restarts the engine when it asks for that.
type observations struct {
	t      *testing.T
	engine *dockertest.Engine
	dir    string
	text   strings.Builder
}

func (o *observations) Write(data []byte) (int, error) {
	o.text.Write(data)
	if !strings.HasSuffix(o.text.String(), "the engine restarts\n") {
		return len(data), nil
	}

	if err := o.engine.Terminate(); err != nil {
		return 0, err
	}
	if err := o.engine.Run(o.t.Context()); err != nil {
		return 0, err
	}
	return len(data), os.WriteFile(filepath.Join(o.dir, "restarted"), nil, 0o600)
}
