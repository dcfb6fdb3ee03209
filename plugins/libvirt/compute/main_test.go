package compute

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// patience is the time limit for a guest that boots in seconds on an idle machine.
const patience = 5 * time.Minute

// bed has what the tests with real guests share. It is empty if they cannot run.
var bed struct {
	dir     string
	linux   string // the image of examples/vm
	halting string // a disk whose boot sector halts; it needs almost no CPU time
	mu      sync.Mutex
	input   io.WriteCloser // of .ci/libvirtd
	answers *bufio.Scanner
}

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil { // they often wait for a grace period
		panic(err)
	}
	flag.Parse()
	if testing.Short() || os.Geteuid() != 0 {
		m.Run()
		return
	}
	if err := runWithLibvirt(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runWithLibvirt makes the images, and runs this program again in a network namespace, so that the networks and guests
// of the tests reach nothing else.
func runWithLibvirt(m *testing.M) (err error) {
	const variable = "INSTAR_TEST_LIBVIRT"
	run := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(name, args...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		return cmd
	}
	bed.dir = os.Getenv(variable)
	if bed.dir == "" {
		dir, err := os.MkdirTemp("", "libvirt-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(dir) }()
		if err := errors.Join(os.Chmod(dir, 0o711), run("../../../examples/vm/make-image", dir+"/linux").Run()); err != nil {
			return err
		}
		again := run(os.Args[0], os.Args[1:]...)
		again.Env, again.SysProcAttr = append(os.Environ(),
			variable+"="+dir), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		return again.Run()
	}
	bed.linux, bed.halting = bed.dir+"/linux", bed.dir+"/halting.raw"
	disk := make([]byte, 1<<20)
	copy(disk, "\xfa\xf4") // cli; hlt
	copy(disk[510:], "\x55\xaa")
	daemon := exec.Command("../../../.ci/libvirtd", bed.dir, "cpu", "cpuacct")
	daemon.Stderr = os.Stderr
	bed.input, err = daemon.StdinPipe()
	if err != nil {
		return err
	}
	output, err := daemon.StdoutPipe()
	if err != nil {
		return err
	}
	bed.answers = bufio.NewScanner(output)
	if err := errors.Join(os.WriteFile(bed.halting, disk, 0o644), run("ip", "link", "set", "lo", "up").Run(),
		os.Link(bed.halting, bed.dir+"/signed.raw"), os.WriteFile(bed.dir+"/signed.raw.sig", []byte("c2ln"), 0o644),
		daemon.Start(), control("start")); err != nil {
		return err
	}
	m.Run()
	return errors.Join(bed.input.Close(), daemon.Wait())
}

// control sends a command to .ci/libvirtd.
func control(command string) error {
	bed.mu.Lock()
	defer bed.mu.Unlock()
	fmt.Fprintln(bed.input, command)
	if !bed.answers.Scan() {
		return fmt.Errorf("libvirtd has ended at the command %s", command)
	}
	return nil
}

func needLibvirt(t *testing.T) {
	t.Helper()
	if bed.dir == "" && !testing.Short() && os.Getenv("CI") != "" {
		t.Fatal("libvirtd needs root")
	}
	if bed.dir == "" {
		t.Skip("it starts libvirtd: it needs root, and runs without -short")
	}
}

func failOn(t sdktest.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

func virsh(t sdktest.T, args ...string) string {
	t.Helper()
	output, err := exec.Command("virsh",
		append([]string{"-q", "-c", "qemu:///system?socket=" + bed.dir + "/libvirt-sock"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("virsh %s: %v\n%s", args, err, output)
	}
	return string(output)
}

// newRequest returns the configuration of a target in a cluster of its own. more are further members of the JSON
// object.
func newRequest(t sdktest.T, more string) sdk.ConfigureRequest {
	dir := t.TempDir()
	storage := filepath.Join(bed.dir, "disks, größe & more "+shortHash(dir))
	t.Cleanup(func() { failOn(t, os.RemoveAll(storage)) })
	return sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: dir, Generation: 2, StateDir: dir,
		Config: fmt.Appendf(nil, `{"socket": %q, "storage": %q%s}`, bed.dir+"/libvirt-sock", storage, more),
	}
}

func newDriver(t sdktest.T) *Driver {
	d := New()
	t.Cleanup(func() { failOn(t, d.Close(context.Background())) })
	return d
}

// domainsOf asks libvirt for the domains of a cluster.
func domainsOf(t sdktest.T, cluster string) (names []string) {
	for name := range strings.FieldsSeq(virsh(t, "list", "--all", "--name")) {
		if strings.HasSuffix(name, shortHash(cluster)) {
			names = append(names, name)
		}
	}
	return names
}

// script returns a workload of bed.linux with a silent console.
func script(text string) json.RawMessage {
	return fmt.Appendf(nil,
		`{"kernel_args": "loglevel=0 edd=off mitigations=off cryptomgr.notests", "command": ["sh", "-c", %q]}`, text)
}
