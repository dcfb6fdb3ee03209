package routes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// floating is three machines with a floating address. Hosts are numbered from 1, as in the lab.
type floating struct {
	*harness.Machines
	ip string
}

func newFloating(t *testing.T) *floating {
	t.Helper()
	need.Program(t, "keepalived")
	m := harness.NewMachines(t)
	return &floating{m, m.Lab.Address(100)}
}

// write stores a file in the folder of the test, and returns its path.
func (f *floating) write(name, text string) string {
	f.Helper()
	path := filepath.Join(f.Dir, name)
	harness.FailOn(f.T, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// declaration returns a file that declares the address "public".
func (f *floating) declaration(ip string) string {
	return f.write("address.hcl", fmt.Sprintf("address \"public\" { ip = %q }\n", ip))
}

// shop returns the command that applies the shop together with the address.
func (f *floating) shop(version, listen string) []string {
	return []string{
		"apply", "-yes", "-timeout", "2m", filepath.Join(harness.Built.Repository, "e2e/testdata/shop.hcl"),
		f.declaration(f.ip),
		"-var", "version=" + version, "-var", "count=3", "-var", "artifact=" + harness.Built.Shop,
		"-var", "births=" + f.Births, "-var", "listen=" + listen, "-var", "progress_deadline=90s",
	}
}

// open applies the shop and the address, and returns the holder.
func (f *floating) open() int {
	f.Helper()
	f.Must(0, f.shop("1", ":8080")...)
	return f.servedBy()
}

func (f *floating) holders() []int {
	f.Helper()
	hosts, err := f.Lab.Holders(f.ip)
	harness.FailOn(f.T, err)
	return hosts
}

// heldBy waits until one host, which is none of not, holds the address.
func (f *floating) heldBy(not ...int) int {
	f.Helper()
	var hosts []int
	waittest.For(f, fmt.Sprint("one holder, and none of ", not), func() error {
		hosts = f.holders()
		if len(hosts) != 1 || slices.Contains(not, hosts[0]) || f.leaves(hosts[0], time.Second) {
			return fmt.Errorf("the holders are %v", hosts)
		}
		return nil
	})
	return hosts[0]
}

// servedBy is heldBy, and also waits until a customer gets answers.
func (f *floating) servedBy(not ...int) int {
	f.Helper()
	host := f.heldBy(not...)
	waittest.For(f, "three answers in a row", func() error { return errors.Join(f.buy(f.ip), f.buy(f.ip), f.buy(f.ip)) })
	return host
}

// leaves reports whether a host loses the address within some time. Two hosts may compete for a moment.
func (f *floating) leaves(host int, within time.Duration) bool {
	hasMoved := func() bool { return !slices.Contains(f.holders(), host) }
	return waittest.Poll(f.Ctx, within, "a move", waittest.Check(hasMoved)) == nil
}

func (f *floating) buy(ip string) error {
	customer := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DialContext: f.Lab.Dial}}
	defer customer.CloseIdleConnections()
	response, err := customer.Get("http://" + net.JoinHostPort(ip, "8080") + "/api/products")
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	if response != nil {
		err = errors.Join(err, response.Body.Close())
	}
	return err
}

// stays checks that a host keeps the address for the time of several moves.
func (f *floating) stays(host int) {
	f.Helper()
	if !f.leaves(host, 3*time.Second) {
		return
	}

	f.Errorf("the address has moved from host %d to %v", host, f.holders())
	for i, n := range f.Nodes {
		dir := filepath.Join(n.DataDir(), "drivers/targets/traffic_keepalived_addresses/state")
		log, err := os.ReadFile(filepath.Join(dir, "keepalived.log"))
		harness.FailOn(f.T, err)
		f.Logf("keepalived on host %d:\n%s", i+1, log)
	}
	f.FailNow()
}

// says waits until a command on a host prints a text.
func (f *floating) says(host int, want string, args ...string) {
	f.Helper()
	waittest.For(f, fmt.Sprintf("instar %s prints %q", args[0], want), func() error {
		out, _ := f.Nodes[host-1].CLI(f.Ctx, args...)
		if !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
}

func (f *floating) pids(host int, program string) []int {
	f.Helper()
	pids, err := f.Lab.ProcessesOf(f.Ctx, host, program)
	harness.FailOn(f.T, err)
	return pids
}

// signal signals the processes of a program on a host, the newest first.
func (f *floating) signal(host int, program string, signal syscall.Signal) {
	f.Helper()
	pids := f.pids(host, program)
	if len(pids) == 0 {
		f.Fatalf("%s does not run on host %d", program, host)
	}
	for _, pid := range slices.Backward(pids) {
		_ = syscall.Kill(pid, signal) // it may have ended with the one before
	}
}

// command returns a command that gets SIGTERM at the end of the test.
func (f *floating) command(line []string) *exec.Cmd {
	ctx, cancel := context.WithCancel(f.Ctx)
	f.Cleanup(cancel)
	command := exec.CommandContext(ctx, line[0], line[1:]...)
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	return command
}

func (f *floating) run(host int, line ...string) {
	f.Helper()
	out, err := f.command(f.Lab.Wrap(host, line)).CombinedOutput()
	if err != nil {
		f.Fatalf("%v: %v\n%s", line, err, out)
	}
}

// movesFirst runs a command that closes the listeners of a host, which must not hold the address by then.
func (f *floating) movesFirst(host int, line ...string) {
	f.Helper()
	command := f.command(f.Lab.Wrap(host, line))
	command.Env = f.Nodes[host-1].Environment()
	command.Stderr = f.Output()
	harness.FailOn(f.T, command.Start())
	f.Await("the listener closes", func() bool { return errors.Is(f.buy(f.Lab.Address(host)), syscall.ECONNREFUSED) })
	if slices.Contains(f.holders(), host) {
		f.Errorf("%v: the listener has closed before the address has moved", line)
	}
	harness.FailOn(f.T, command.Wait())
}
