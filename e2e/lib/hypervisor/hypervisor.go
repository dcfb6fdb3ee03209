// Package hypervisor runs a private libvirtd for tests and benchmarks, and makes images for its guests.
package hypervisor

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/e2e/lib/node"
)

// KernelArgs make an emulated guest boot faster.
const KernelArgs = "quiet edd=off mitigations=off cryptomgr.notests"

// Hypervisor is a running .ci/libvirtd.
type Hypervisor struct {
	Dir        string // QEMU can read files in it; Stop removes it
	repository string
	script     *exec.Cmd
	input      io.WriteCloser
	answers    *bufio.Scanner
}

// Start returns when libvirtd answers. It needs root.
func Start(repository string) (*Hypervisor, error) {
	return StartWrapped(repository, func(command []string) []string { return command })
}

// StartWrapped is Start with a changed command line, such as one that enters a network namespace. With the control
// groups cpu and cpuacct, guests can be frozen.
func StartWrapped(repository string, wrap func([]string) []string, cgroups ...string) (*Hypervisor, error) {
	dir, err := node.TempDir()
	if err != nil {
		return nil, err
	}
	command := wrap(append([]string{filepath.Join(repository, ".ci/libvirtd"), dir}, cgroups...))
	h := &Hypervisor{Dir: dir, repository: repository, script: exec.Command(command[0], command[1:]...)}
	h.script.Stderr = os.Stderr
	h.input, err = h.script.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := h.script.StdoutPipe()
	if err != nil {
		return nil, err
	}
	h.answers = bufio.NewScanner(output)
	if err := errors.Join(h.script.Start(), h.Run()); err != nil {
		return nil, errors.Join(err, h.Stop())
	}
	return h, nil
}

func (h *Hypervisor) control(command string) error {
	fmt.Fprintln(h.input, command)
	if !h.answers.Scan() {
		return fmt.Errorf(".ci/libvirtd has ended at the command %s", command)
	}
	return nil
}

// Kill kills libvirtd. Its guests keep running.
func (h *Hypervisor) Kill() error { return h.control("stop") }

// Run starts libvirtd again after Kill.
func (h *Hypervisor) Run() error { return h.control("start") }

// Stop ends libvirtd and all guests.
func (h *Hypervisor) Stop() error {
	return errors.Join(h.input.Close(), h.script.Wait(), os.RemoveAll(h.Dir))
}

// Target returns the block for the configuration of instard.
func (h *Hypervisor) Target() string {
	return fmt.Sprintf("compute \"libvirt\" \"local\" {\n  socket = %q\n  storage = %q\n  address_timeout = \"20m\"\n}\n",
		h.Dir+"/libvirt-sock", h.Dir+"/storage")
}

// Virsh runs commands of virsh, separated by semicolons, and returns their output.
func (h *Hypervisor) Virsh(ctx context.Context, commands string) (string, error) {
	output, err := exec.CommandContext(ctx, "virsh", "-q", "-c", "qemu:///system?socket="+h.Dir+"/libvirt-sock",
		commands).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("virsh %s: %w\n%s", commands, err, output)
	}
	return string(output), nil
}

// MakeImage makes the image of examples/vm with further static programs, and returns its directory.
func (h *Hypervisor) MakeImage(ctx context.Context, programs ...string) (string, error) {
	dir := filepath.Join(h.Dir, "image")
	output, err := exec.CommandContext(ctx, filepath.Join(h.repository, "examples/vm/make-image"),
		append([]string{dir}, programs...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("make the image: %w\n%s", err, output)
	}
	return dir, nil
}

// MakeDisk makes a small qcow2 disk that boots a result of MakeImage. packages is the content of its dpkg database.
func (h *Hypervisor) MakeDisk(ctx context.Context, disk, image, packages string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(h.repository, "e2e/lib/hypervisor/make-disk"), disk, image, KernelArgs)
	cmd.Stdin = strings.NewReader(packages)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("make the disk: %w\n%s", err, output)
	}
	return nil
}

// MakeGuestfish returns a directory for PATH with a guestfish that needs no installed kernel.
func (h *Hypervisor) MakeGuestfish(ctx context.Context) (string, error) {
	dir := filepath.Join(h.Dir, "tools")
	cmd := exec.CommandContext(ctx, filepath.Join(h.repository, "e2e/lib/hypervisor/make-guestfish"), dir)
	if output, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("prepare guestfish: %w\n%s", err, output)
	}
	return dir, nil
}
