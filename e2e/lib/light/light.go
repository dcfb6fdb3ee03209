// Package light has machines for pools that start in a second. Each is a process with its own network, process ids and
// disks, which is plugged into the switch of a lab, and runs the start script of the module pool. It needs root.
package light

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/lab"
)

//go:embed machine
var files embed.FS

// HostTarget is the target of a host that runs light machines as processes.
const HostTarget = "compute \"process\" \"local\" { allowed_users = [\"root\"] }\n"

// Flaw is what is wrong with the image of a machine.
type Flaw string

const (
	// Sound machines work.
	Sound Flaw = ""
	// NeverJoins is a machine that starts no instard.
	NeverJoins Flaw = "never-joins"
	// LacksLibrary is a machine that has the file /etc/lacks-library, on which a service can fail.
	LacksLibrary Flaw = "lacks-library"
)

// Pool is the declaration of the pool workers. `instar module get pool` must have run in Dir.
type Pool struct {
	Dir, Bin string
	Lab      *lab.Lab

	Terraform bool // the driver is terraform, and not process
	Min, Max  int
	Image     string // each value is another revision
	Flaw      Flaw
	More      string // is added to the service
}

// Prepare writes the files of the machines into Dir.
func (p *Pool) Prepare() error {
	machine, err := fs.Sub(files, "machine")
	if err != nil {
		return err
	}
	if err := os.CopyFS(filepath.Join(p.Dir, "machine"), machine); err != nil {
		return err
	}
	return os.Mkdir(p.addresses(), 0o700)
}

func (p *Pool) addresses() string { return filepath.Join(p.Dir, "addresses") }

// Declaration returns the call of the module.
func (p *Pool) Declaration() string {
	driver, compute := "process", `command = ["sh", "boot.sh", "etc/instar-pool"]`+"\nuser = \"root\""
	if p.Terraform {
		driver, compute = "terraform", fmt.Sprintf("inputs = { home = %q }", filepath.Join(p.Dir, "cloud"))
	}
	return fmt.Sprintf(`module "workers" {
  source   = "./modules/pool"
  name     = "workers"
  min      = %d
  max      = %d
  driver   = %q
  settings = "compute \"process\" \"local\" {}\n"

  service "workers" {
    artifact { source = "./machine" }
    compute %[3]q {
      %s
    }
    grace = "1s"
    env   = { SWITCH = %q, ADDRESSES = %q, BIN = %q, IMAGE = %q, BROKEN = %q }
    %s
  }
}
`, p.Min, p.Max, driver, compute, p.Lab.Switch(), p.addresses(), p.Bin, p.Image, p.Flaw, p.More)
}

// Boots returns when each machine has run its start script, by its own clock.
func (p *Pool) Boots() (map[string]time.Time, error) {
	records, err := filepath.Glob(filepath.Join(p.addresses(), "*", "booted"))
	if err != nil {
		return nil, err
	}

	boots := map[string]time.Time{}
	for _, record := range records {
		text, err := os.ReadFile(record)
		if err != nil {
			return nil, err
		}
		name, at, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
		if seconds, err := strconv.ParseFloat(at, 64); err == nil { // else it is being written
			boots[name] = time.UnixMilli(int64(seconds * 1000))
		}
	}
	return boots, nil
}

// Running returns the first process of each machine that runs, as the kernel has it.
func (p *Pool) Running() map[string]int {
	running := map[string]int{}
	environments, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is valid
	for _, file := range environments {
		environment, _ := os.ReadFile(file) // a process may have ended
		command, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "comm"))
		_, rest, isInstance := strings.Cut("\x00"+string(environment), "\x00INSTAR_INSTANCE=")
		isOurs := strings.Contains(string(environment), "ADDRESSES="+p.addresses()+"\x00")
		if isInstance && isOurs && string(command) == "unshare\n" {
			name, _, _ := strings.Cut(rest, "\x00")
			running[name], _ = strconv.Atoi(filepath.Base(filepath.Dir(file))) // the pattern has only numbers
		}
	}
	return running
}

// Unplug disconnects the network cable of a machine.
func (p *Pool) Unplug(ctx context.Context, machine string) error {
	// The folder of its record has the number of its port on the switch.
	const unplug = `record=$(grep -l "^$0 " "$1"/*/booted); ip -n "$2" link set "m$(basename "${record%/*}")" down`
	out, err := exec.CommandContext(ctx, "sh", "-ec", unplug, machine, p.addresses(), p.Lab.Switch()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("unplug %s: %w: %s", machine, err, out)
	}
	return nil
}

// Memory returns the bytes of memory that each machine reports: those of the whole computer.
func Memory() (int64, error) {
	var info unix.Sysinfo_t
	err := unix.Sysinfo(&info)
	return int64(info.Totalram) * int64(info.Unit), err
}
