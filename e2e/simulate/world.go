package simulate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
)

const (
	// patience is the limit for what must happen. Only a failure reaches it.
	patience = 2 * time.Minute
	// commandLimit is when the operator stops waiting for a command.
	commandLimit = 20 * time.Second
	targets      = "compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n"
)

// world is the cluster of one history. Each node has its own network, so that all use the same ports.
type world struct {
	dir, bin string
	lab      *lab.Lab
	nodes    []*node.Node
	tokens   map[string]string // by team
	faults   map[int]string    // by the index of a node: the name of its fault
	offsets  [3]time.Duration  // by the same index: the error of its clock

	former []*node.Node // of lost sites
	store  store
	mounts []string
	full   map[int]bool // by the index of a node: its disk is full
	isSlow bool
	sent   ledger

	names       *lab.Names // nil: the nodes have no host names
	hasBadDisks bool
	badDisks    []*lab.Disk
	repairs     []func(context.Context) error // of partial faults
}

// start leaves a world that the caller must close, also after an error.
func (w *world) start(ctx context.Context, config *Config, h History) (err error) {
	w.tokens, w.faults = map[string]string{}, map[int]string{}
	w.bin, w.full, w.isSlow = config.Bin, map[int]bool{}, h.IsSlow
	w.sent.byService = map[string]tally{}
	w.dir, err = node.TempDir()
	if err == nil {
		err = w.writeFiles(config.Witness, h)
	}
	if err == nil {
		w.lab, err = lab.New(ctx, h.Nodes)
	}
	if err == nil {
		err = w.prepareFaults(ctx, h)
	}
	if err == nil {
		err = w.startNodes(ctx, h.Nodes)
	}
	if err == nil && w.hasBadDisks {
		err = w.mountBadDisks(ctx)
	}
	for i := range w.nodes {
		if err == nil && h.IsBadDay {
			err = w.mountDisk(i)
		}
	}
	for _, team := range []string{"shop", "blog"} {
		if err == nil {
			err = w.addTeam(ctx, team)
		}
	}
	return err
}

func (w *world) file(name string) string { return filepath.Join(w.dir, name) }

func (w *world) read(name string) string {
	text, _ := os.ReadFile(w.file(name)) // it may not exist yet
	return string(text)
}

func (w *world) writeFiles(witness string, h History) error {
	err := errors.Join(os.CopyFS(w.file("witness"), os.DirFS(witness)), os.Mkdir(w.file("notes"), 0o700),
		os.Chmod(w.file("notes"), 0o777), //nolint:gosec // instances run as other users
		os.WriteFile(w.file("password"), []byte(password), 0o600), w.createStore())
	for _, file := range h.Files {
		text := strings.ReplaceAll(string(file.Data), "$DIR", w.dir)
		err = errors.Join(err, os.WriteFile(w.file(filepath.Base(file.Name)), []byte(text), 0o600))
	}
	return err
}

// api returns the client of a node without a fault, if there is one.
func (w *world) api() *client.Client { return w.nodes[w.sound(0)].API }

// enter returns the command line that runs instard on a host.
func (w *world) enter(host int, command []string) []string {
	if w.offsets[host-1] != 0 {
		command = clock.New(w.dir).Wrap(host, command)
	}
	return w.lab.Enter(host, append([]string{"env", "PATH=" + w.file("path") + ":" + os.Getenv("PATH")}, command...))
}

func (w *world) startNodes(ctx context.Context, count int) error {
	if count == 1 {
		return w.startAlone(ctx, "n1", "n1")
	}

	config := targets
	if w.isSlow {
		config += `volumes { bandwidth = "512KiB" }`
	}
	options := node.ClusterOptions{
		Bin: w.bin, Dir: w.dir, Voters: count, Host: w.lab.Address, Port: 4748, Wrap: w.enter, Config: config,
		Member: `node_grace = "8s"`,
	}
	if w.names != nil {
		options.Advertise = lab.HostName
	}

	cluster, err := node.StartCluster(ctx, options)
	if cluster != nil {
		w.nodes = cluster.Nodes
	}
	return err
}

// startAlone starts a standalone node.
func (w *world) startAlone(ctx context.Context, dir, name string) error {
	config := w.file(dir + ".hcl")
	if err := os.WriteFile(config, fmt.Appendf(nil, "node { name = %q }\n%s", name, targets), 0o600); err != nil {
		return err
	}

	only, err := node.Start(ctx, node.Options{
		Bin: w.bin, DataDir: w.file(dir), Config: config,
		Wrap: func(command []string) []string { return w.enter(1, command) },
	})
	if only != nil {
		w.nodes = []*node.Node{only}
	}
	return err
}

// addTeam makes the token and the secret of a team.
func (w *world) addTeam(ctx context.Context, team string) error {
	var token struct{ Text string }
	users := ""
	for _, service := range append([]string{thief}, services...) {
		if teamOf(service) == team {
			users += " -service " + service
		}
	}
	for _, line := range []string{
		"secret set TEAM-key" + users + " -o json < TEAM-0", "token create TEAM -role deployer -service TEAM* -o json",
	} {
		r := w.instar(ctx, 0, parseStep(strings.ReplaceAll(line, "TEAM", team)), patience)
		if r.exit != 0 || json.Unmarshal([]byte(r.stdout), &token) != nil {
			return fmt.Errorf("instar %s: %s%s", line, r.stdout, r.stderr)
		}
	}
	w.tokens[team] = token.Text
	return nil
}

// result is the end of a command.
type result struct {
	exit           int // -1: it has not ended within its limit
	stdout, stderr string
}

func (w *world) instar(ctx context.Context, at int, s Step, limit time.Duration) result {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var stdout, stderr strings.Builder
	command := exec.CommandContext(ctx, w.nodes[at].Binary("instar"), s.Words...)
	command.Dir, command.Env = w.dir, w.nodes[at].EnvironmentWith(w.tokens[s.Who])
	command.Stdin, command.Stdout, command.Stderr = strings.NewReader(s.Input), &stdout, &stderr
	if err := command.Run(); command.ProcessState == nil {
		stderr.WriteString(err.Error())
	}
	return result{command.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

func (w *world) logs() (all string) {
	for _, n := range slices.Concat(w.former, w.nodes) {
		name := filepath.Base(n.LogPath())
		all += "--- " + name + "\n" + w.read(name)
	}
	return all
}

func (w *world) close() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_ = w.repairParts(ctx) // nothing on a frozen disk can end; a fault that the end of the history has cut may fail
	for i, n := range w.nodes {
		// The teardown removes the control groups, which outlive the processes.
		err = errors.Join(err, w.powerOff(ctx, i), n.Teardown(ctx))
	}
	for _, n := range w.former {
		err = errors.Join(err, n.Teardown(ctx))
	}
	for _, dir := range w.mounts {
		err = errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH))
	}
	for _, disk := range w.badDisks {
		err = errors.Join(err, disk.Unmount())
	}
	if w.names != nil {
		err = errors.Join(err, w.names.Close())
	}
	if w.lab != nil {
		err = errors.Join(err, w.lab.Close())
	}
	return errors.Join(err, w.store.close(), os.RemoveAll(w.dir))
}
