// Package patroni runs the module postgres on machines with power plugs, for tests, the benchmark and the demo. It
// asks PostgreSQL itself for the roles and the data. It needs root.
package patroni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Size is the number of members, and of the machines at the start.
const Size = 3

// patience is the time limit of a wait.
const patience = 6 * time.Minute

// Hasten is the command that changes declarations for Options.Hasty.
const Hasten = `sed -i '/bake/s/"5s"/"0s"/; /interval/s/"10s"/"4s"/'`

// Options choose the kind of a site.
type Options struct {
	Bin    string // the folder with instar's binaries; empty: the example's scripts run without instar
	Docker bool   // the machines have Docker instead of the process driver
	Config string // added to the configuration of each node
	// Debian12 leaves the machines with the programs of this one until UpgradeDebian.
	Debian12 bool
	// Hasty shortens the bake times and the intervals of probes, for a test that does not judge pauses.
	Hasty bool
}

// Site is a LAN without a way out. Call Close at the end, also after an error of Open.
type Site struct {
	Options
	Declaration
	Dir      string // temporary; the home of the operator
	Example  string // the team's folder, with db.hcl and modules/postgres
	Password string // of the role app
	Lab      *lab.Lab
	Machines []*machine.Machine // the last one is a spare, whose instard Cluster.Add starts
	Cluster  *node.Cluster      // nil without instar

	releases int
	usr      string // the programs of Debian 13; empty: the machines lack them
}

// Open starts the machines, and forms instar's cluster.
func Open(ctx context.Context, options Options) (s *Site, err error) {
	s = &Site{Options: options, Declaration: firstDeclaration(), Password: `it's "odd": \n $HOME ${x} #ü %s;`}
	if err := s.copyExample(); err != nil {
		return s, err
	}
	if !s.Docker && !s.Debian12 {
		if err := s.UpgradeDebian(ctx); err != nil {
			return s, err
		}
	}
	if err := s.createMachines(ctx); err != nil || s.Bin == "" {
		return s, err
	}

	if s.Hasty {
		if _, err := s.Shell(ctx, Hasten+" modules/postgres/*.hcl"); err != nil {
			return s, err
		}
	}

	s.Bin = filepath.Join(s.Dir, "bin")
	if err := node.LinkWithoutScanner(s.Bin, options.Bin); err != nil {
		return s, err
	}
	s.Cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: s.Bin, Dir: s.Dir, Voters: Size, Host: s.Lab.Address, Port: 4748, NodeConfig: s.nodeConfig,
		Wrap: func(i int, command []string) []string { return s.Wrap(s.Machines[i-1], command...) },
	})
	return s, err
}

func (s *Site) copyExample() error {
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	s.Dir, err = node.TempDir()
	if err != nil {
		return err
	}
	if err := os.Mkdir(s.Secret(""), 0o700); err != nil {
		return err
	}

	s.Example = filepath.Join(s.Dir, "postgres")
	module := os.DirFS(filepath.Join(repository, "cmd/instar/internal/deploy/modules/postgres"))
	return os.CopyFS(filepath.Join(s.Example, "modules/postgres"), module)
}

func (s *Site) createMachines(ctx context.Context) (err error) {
	s.Lab, err = lab.New(ctx, Size+1)
	if err != nil {
		return err
	}

	for i := range Size + 1 {
		m := machine.New(s.Lab, i+1)
		s.Machines = append(s.Machines, m)
		if err := m.MountDisk(ctx, filepath.Join(s.Dir, m.Name)); err != nil {
			return err
		}
		if !s.Docker {
			continue
		}
		if err := m.StartDocker(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *Site) nodeConfig(host int) string {
	compute := `compute "process" "local" { allowed_users = ["postgres"] }`
	if s.Docker {
		compute = fmt.Sprintf(`compute "docker" "local" { endpoint = %q }`, s.Machines[host-1].Engine.Endpoint)
	}
	return compute + "\ntraffic \"proxy\" \"local\" {}\n" + s.Config
}

// Close ends all machines, and removes their files.
func (s *Site) Close() (err error) {
	if s.Cluster != nil {
		// It removes control groups and secret files, but fails on a machine that is off.
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = s.Cluster.Teardown(ctx)
	}

	for _, m := range s.Machines {
		err = errors.Join(err, m.Close())
	}
	if s.Lab != nil {
		err = errors.Join(err, s.Lab.Close())
	}
	return errors.Join(err, os.RemoveAll(s.Dir))
}

// powered returns the first machine that has power. The spare is the last choice.
func (s *Site) powered() *machine.Machine {
	return s.Machines[slices.IndexFunc(s.Machines, func(m *machine.Machine) bool { return !m.IsOff() })]
}

// Contact returns the node that gets the operator's commands: the first that has power.
func (s *Site) Contact() *node.Node { return s.Cluster.Node(s.powered().Name) }

// Shell runs an operator's script in the example's folder, and returns its output. Its docker uses the engine of n1.
func (s *Site) Shell(ctx context.Context, script string) (string, error) {
	command := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	command.Dir, command.WaitDelay = s.Example, time.Second
	if s.Cluster != nil {
		command.Env = append(s.Contact().Environment(), "PATH="+s.Bin+":"+os.Getenv("PATH"))
	}
	if s.Docker {
		engine := s.Machines[0].Engine
		command.Env = append(command.Env, "DOCKER_HOST="+engine.Endpoint, "DOCKER_CONFIG="+engine.Dir, "DOCKER_BUILDKIT=0")
	}
	command.Env = append(command.Environ(), "HOME="+s.Dir)

	out, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// Write writes a file into the example's folder.
func (s *Site) Write(name, text string) error {
	return os.WriteFile(filepath.Join(s.Example, name), []byte(text), 0o600)
}

// Installation has the commands of the guide that start the example.
const Installation = `sh modules/postgres/new-key.sh >~/secrets/key.pem
instar secret set pg-key -service db <~/secrets/key.pem
instar secret set pg-password -service db <~/secrets/password
echo '# none' | instar secret set pg-archive -service pg
instar apply . -yes
`

// Deploy starts the example, waits until it can lose a machine, and creates the table orders.
func (s *Site) Deploy(ctx context.Context) error { return s.DeployBy(ctx, Installation) }

// DeployWithArchive is Deploy with the archive of archive.conf, which saves the release of Archiving.
func (s *Site) DeployWithArchive(ctx context.Context) error {
	secrets, _, _ := strings.Cut(Installation, "echo")
	s.Inputs["archive"] = "true"
	return s.DeployBy(ctx, secrets+Archiving)
}

// DeployBy is Deploy with other commands.
func (s *Site) DeployBy(ctx context.Context, commands string) (err error) {
	if err := s.WriteSecret("password", s.Password); err != nil {
		return err
	}
	if err := s.Declare(); err != nil {
		return err
	}

	if s.Cluster == nil {
		err = s.deployBare(ctx)
	} else {
		_, err = s.Shell(ctx, commands)
	}
	if err != nil {
		return err
	}

	if _, err := s.AwaitRoles(ctx); err != nil {
		return err
	}
	_, err = s.Query(ctx, "create table orders (number integer primary key)")
	return err
}

// Release changes a setting of PostgreSQL, and applies it. That replaces all members.
func (s *Site) Release(ctx context.Context) (string, error) {
	s.releases++
	want := fmt.Sprint(4+s.releases, "MB")
	s.Inputs["parameters"] = fmt.Sprintf("{ work_mem = %q }", want)
	if err := s.Declare(); err != nil {
		return "", err
	}
	out, err := s.Shell(ctx, "instar apply . -yes")
	if err != nil {
		return out, err
	}

	got, err := s.Query(ctx, "show work_mem")
	if err == nil && got != want {
		err = fmt.Errorf("work_mem is %s after the release of %s", got, want)
	}
	return out, err
}

// PowerOn starts a machine that is off, and its programs.
func (s *Site) PowerOn(ctx context.Context, m *machine.Machine) error {
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	if s.Cluster == nil {
		return s.startBare(m)
	}
	return s.Cluster.Node(m.Name).StartAgain(ctx)
}

// Logs returns what helps to find the cause of a failure.
func (s *Site) Logs() string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	script := "tail -n 300 ../*.log"
	if s.Cluster != nil {
		script = strings.Join([]string{
			"set +e; instar status",
			`for name in $(instar service list | awk 'NR > 1 { print $1 }'); do echo "== $name"`,
			"instar status $name; instar logs $name -all -tail 500; done",
			script,
		}, "\n")
	}
	out, _ := s.Shell(ctx, script) // the output has the errors
	return out
}

// await polls until check returns nil. It does so slowly, because the machines need the processor.
func await(ctx context.Context, what string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for {
		err := check()
		if err == nil {
			return nil
		}
		if cause := retry.Pause(ctx, 500*time.Millisecond); cause != nil {
			return fmt.Errorf("waiting for %s: %w: %w", what, cause, err)
		}
	}
}
