package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// ledgerSite is one standalone node or three voters with the service db. Its operator types only what instard and the
// status advise.
type ledgerSite struct {
	*testing.T
	hosts    *lab.Lab
	nodes    []*node.Node
	dir      string
	at       int    // index of the node that is damaged
	rows     string // that db has acknowledged
	snapshot string // a snapshot file that the operator has; empty: none
	moved    string // the last advised mv that was typed
}

// The volume of db is on n1, or it has a copy and is on any node.
const (
	onFirstNode = `constraint {
    attribute = "node.name"
    value     = "n1"
  }
  volume "data" { path = "data" }`
	withCopy = `volume "data" {
    path       = "data"
    copies     = 2
    copy_every = "1s"
    max_loss   = "5s"
  }`
)

const ledgerService = `service "db" {
  artifact { source = %q }
  compute "process" { command = ["./ledger", "127.0.0.1:${port.http}", "data/rows"] }
  port "http" {}
  health "http" {
    path        = "/"
    interval    = "200ms"
    timeout     = "30s"
    healthy_for = "100ms"
  }
  route "db" { listen = "0.0.0.0:8080" }
  %s
  rollout { bake = "0s" }
}`

// sshStandIn runs `ssh HOST sudo cat PATH` on n1 as if HOST had its data directory at the same path.
const sshStandIn = `#!/bin/bash
[[ $1 == %s && $2 == sudo ]] && exec "$3" "${4/\/n1\//\/n2\/}"
`

func newLedgerSite(t *testing.T, size int, volume string) *ledgerSite {
	need.Root(t)
	need.Processor(t)
	s := &ledgerSite{T: t}
	var err error
	s.dir, err = node.TempDir()
	harness.FailOn(t, err)
	s.hosts, err = lab.New(t.Context(), size)
	harness.FailOn(t, err)
	t.Cleanup(s.tearDown)

	if size == 1 {
		n, err := node.Start(t.Context(), node.Options{
			Bin: harness.Built.Bin, DataDir: filepath.Join(s.dir, "n1"), Args: []string{"-node", "n1"},
			Wrap: func(command []string) []string { return s.hosts.Enter(1, command) },
		})
		s.nodes = []*node.Node{n}
		harness.FailOn(t, err)
	} else {
		c, err := node.StartCluster(t.Context(), node.ClusterOptions{
			Bin: harness.Built.Bin, Dir: s.dir, Host: s.hosts.Address, Port: 4748, Wrap: s.hosts.Enter,
		})
		s.nodes = c.Nodes
		harness.FailOn(t, err)
		ssh := fmt.Appendf(nil, sshStandIn, s.hosts.Address(2))
		harness.FailOn(t, os.WriteFile(filepath.Join(s.dir, "ssh"), ssh, 0o700))
	}

	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/ledger", s.dir+"/"))
	declaration := fmt.Appendf(nil, ledgerService, filepath.Join(s.dir, "ledger"), volume)
	harness.FailOn(t, os.WriteFile(filepath.Join(s.dir, "db.hcl"), declaration, 0o600))
	s.must(0, "instar apply -yes db.hcl")
	s.addRow()
	return s
}

func (s *ledgerSite) tearDown() {
	ctx, cancel := context.WithTimeout(context.Background(), harness.Patience)
	defer cancel()
	node.KeepLogs(s, s.nodes...)
	for i, n := range s.nodes {
		_ = n.Teardown(ctx) // after a failure the directory may be too damaged; Vanish ends the rest
		harness.FailOn(s.T, s.hosts.Vanish(ctx, i+1))
	}
	harness.FailOn(s.T, errors.Join(s.hosts.Close(), os.RemoveAll(s.dir)))
}

// try types a command on a node.
func (s *ledgerSite) try(at int, command string) (string, error) {
	args := s.hosts.Enter(at+1, []string{"bash", "-ec", command})
	cmd := exec.CommandContext(s.Context(), args[0], args[1:]...)
	cmd.Dir = s.dir
	cmd.Env = append(s.nodes[at].Environment(), "PATH="+s.dir+":"+harness.Built.Bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *ledgerSite) must(at int, command string) string {
	s.Helper()
	out, err := s.try(at, command)
	if err != nil {
		s.Fatalf("%s: %v\n%s", command, err, out)
	}
	return out
}

// request sends a request to db through the route of n1.
func (s *ledgerSite) request(method, body string) (string, error) {
	client := http.Client{
		Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.hosts.Dial},
	}
	request, err := http.NewRequestWithContext(s.Context(), method, "http://"+s.hosts.Address(1)+":8080",
		strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("db answers %s", response.Status)
	}
	return string(answer), err
}

func (s *ledgerSite) addRow() {
	s.Helper()
	row := fmt.Sprintln("row", len(s.rows))
	_, err := s.request(http.MethodPost, row)
	harness.FailOn(s.T, err)
	s.rows += row
}

// advised matches the commands of a hint that change something.
var advised = regexp.MustCompile("`((?:mv|echo|install|instard (?:teardown|restore|cluster)|" +
	"instar (?:token revoke|service restart|cluster init)) ?[^`]*)`")

// advisedForVolume matches the commands that bring the data of a volume back. They ask a question, and are refused
// until the cluster has noticed the loss.
var advisedForVolume = regexp.MustCompile("`(instar (?:volume failover|backup restore) [^`]*)`")

// follow types the commands of a hint. Of two ways, it takes that with a snapshot file if it has one.
func (s *ledgerSite) follow(at int, hint string) (hasTyped bool) {
	s.Helper()
	if match := advisedForVolume.FindStringSubmatch(hint); match != nil {
		out, err := s.try(at, match[1]+" -yes")
		s.Logf("$ %s -yes\n%s", match[1], out)
		return err == nil
	}

	for _, match := range advised.FindAllStringSubmatch(hint, -1) {
		command, needsFile := strings.CutSuffix(match[1], " FILE")
		if needsFile && s.snapshot == "" {
			continue
		}
		if needsFile {
			command += " " + s.snapshot
		}

		// The status repeats its advice until the node has noticed that the file is gone.
		if command == s.moved {
			continue
		}
		if strings.HasPrefix(command, "mv ") {
			s.moved = command
		}

		s.Log("$", command)
		s.must(at, command)
		hasTyped = true
		if needsFile {
			break
		}
	}
	return hasTyped
}

// heal starts the damaged node, and follows all advice until the site is well.
func (s *ledgerSite) heal() {
	s.Helper()
	at := s.at
	n, mustApply := s.nodes[at], false
	s.moved = ""
	_ = n.StartAgain(s.Context()) // its log says why it has ended

	harness.FailOn(s.T, waittest.Poll(s.Context(), harness.Patience/5, "the site is well", func() error {
		if !n.Running() {
			hint := n.Log(1)
			s.Log(n.Log(2))
			if !s.follow(at, hint) {
				s.Fatalf("instard has ended without a command to type:\n%s", n.Log(5))
			}
			if s.snapshot == "" && strings.Contains(hint, "apply your declarations") {
				mustApply = true
			}
			_ = n.StartAgain(s.Context())
		}
		if health, err := n.API.Health(s.Context()); err != nil || !health.Ready {
			return fmt.Errorf("the node is not ready: %+v, %w", health, err)
		}
		if mustApply {
			if out, err := s.try(at, "instar apply -yes db.hcl"); err != nil { // the drivers may not have reported yet
				return fmt.Errorf("%w: %s", err, out)
			}
			mustApply = false
		}

		_ = retry.Pause(s.Context(), 200*time.Millisecond) // each attempt asks all nodes
		return s.checkWell(at)
	}))

	if len(s.find("n?/volumes/db/data/*/rows.twice")) > 0 {
		s.Fatal("I11: the volume has had two writers")
	}
}

// checkWell follows the advice of the status. It returns nil if there is no problem, the client finds all rows, and all
// nodes have one root.
func (s *ledgerSite) checkWell(at int) error {
	status, err := s.nodes[at].API.Status(s.Context())
	if err != nil {
		return err
	}
	for _, problem := range status.Risks {
		if problem.Code == core.ProblemRecovery {
			_, _ = s.try(at, "instar recovery approve -yes -destroy-unknown") // refused until all targets have reported
		}
		if _, command, _ := strings.Cut(problem.Hint, "Then: "); problem.Code == core.ProblemCopyDiffered {
			_, _ = s.try(at, command) // the problem stays until it finds no difference
		}
	}
	problems := slices.DeleteFunc(status.Risks, func(r core.Risk) bool { return r.Severity == core.SeverityNotice })
	for _, problem := range problems {
		if s.follow(at, fmt.Sprintln(problem.Message, problem.Cause, problem.Hint)) {
			break
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("the status has the problems %+v", problems)
	}

	if rows, err := s.request(http.MethodGet, ""); err != nil || rows != s.rows {
		return fmt.Errorf("db has the rows %q, %w; want %q", rows, err, s.rows)
	}

	var heads []core.TreeHead
	for _, n := range s.nodes {
		head, err := n.API.Head(s.Context(), 0)
		if err != nil {
			return err
		}
		heads = append(heads, head)
	}
	if len(slices.Compact(heads)) > 1 {
		return fmt.Errorf("the nodes have the logs %+v", heads)
	}
	return nil
}

// find returns the files of the site that match a pattern.
func (s *ledgerSite) find(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(s.dir, pattern))
	harness.FailOn(s.T, err)
	return paths
}
