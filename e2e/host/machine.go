package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/lib/lab"
)

// DataDisk is the device of the disk that AddDisk adds.
const DataDisk = "/dev/ubdb"

// Machine is a Debian machine with one processor. It is the host with its number in a lab: the lab can unplug it, but
// cannot cut single links to it. Its disks keep their content from one boot to the next.
type Machine struct {
	MemoryMiB int // for the next boot

	lab    *lab.Lab
	number int
	image  Image
	dir    string
	cards  []string      // their addresses
	root   *os.File      // the root disk
	off    chan struct{} // is closed while the kernel does not run

	processor int      // of the real machine
	place     *os.File // on that processor
}

// New prepares a machine that is switched off. It keeps its files in the new folder dir, whose path must be short
// enough for sockets.
func New(ctx context.Context, l *lab.Lab, number int, image Image, dir string) (*Machine, error) {
	m := &Machine{MemoryMiB: 2048, lab: l, number: number, image: image, dir: dir, off: make(chan struct{})}
	close(m.off)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	if err := m.addCard(ctx, m.Address()); err != nil {
		return nil, err
	}
	root, err := image.copyRoot(ctx)
	if err != nil {
		return nil, err
	}
	m.root = root
	m.processor, m.place, err = takeProcessor()
	if err != nil {
		return nil, err
	}
	return m, run(ctx, "mkfs.ext4", "-q", m.file("data.img"), "1G")
}

// addCard connects the kernel to the next card of the lab's host, whose address it takes over.
func (m *Machine) addCard(ctx context.Context, address string) error {
	// After a second boot, the kernel would drop unsegmented frames.
	const bridge = `ip address flush eth$0 && ip tuntap add tap$0 mode tap && ip link add br$0 type bridge &&
		ip link set eth$0 master br$0 && ip link set tap$0 master br$0 gso_max_segs 1 up && ip link set br$0 up`
	card := strconv.Itoa(len(m.cards))
	m.cards = append(m.cards, address)
	return run(ctx, m.lab.Wrap(m.number, []string{"sh", "-c", bridge, card})...)
}

// AddPrivateCard gives the next boot a second card, in the private network that the lab must have.
func (m *Machine) AddPrivateCard(ctx context.Context) error {
	return m.addCard(ctx, m.lab.PrivateAddress(m.number))
}

// Name is the host name.
func (m *Machine) Name() string { return "n" + strconv.Itoa(m.number) }

// Address is the IP address.
func (m *Machine) Address() string { return m.lab.Address(m.number) }

func (m *Machine) file(name string) string { return filepath.Join(m.dir, name) }

// ConsoleFile has what the kernel and systemd have printed in all boots.
func (m *Machine) ConsoleFile() string { return m.file("console") }

// Console returns the content of ConsoleFile.
func (m *Machine) Console() string {
	out, _ := os.ReadFile(m.ConsoleFile()) // there is none before the first boot
	return string(out)
}

// Boot switches the machine on, and returns when it runs commands. Its services may still be starting. withData says
// whether DataDisk is there from the start. A reboot is PowerOff and Boot, because the kernel's own loses the network.
func (m *Machine) Boot(ctx context.Context, withData bool) error {
	console, err := os.OpenFile(m.ConsoleFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = console.Close() }() // the kernel has its own copy
	// The kernel needs the C library of its own suite, and kernel/xstate.c. `ip netns exec` gives the mount a namespace.
	const start = `mount --bind "$0/ld-linux-x86-64.so.2" /lib64/ld-linux-x86-64.so.2 &&
		LD_LIBRARY_PATH=$0 LD_PRELOAD=$0/xstate.so exec "$@"`
	wrapper := []string{"taskset", "-c", strconv.Itoa(m.processor), "sh", "-c", start, m.image.file("lib")}
	args := m.lab.Wrap(m.number, append(wrapper, m.kernel(withData)...))
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = m.dir, console, console
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // at its end, the kernel signals its whole process group
	offset := len(m.Console())
	if err := cmd.Start(); err != nil {
		return err
	}
	off := make(chan struct{})
	m.off = off
	go func() {
		_ = cmd.Wait() // a power cut is no error
		close(off)
	}()
	go m.keepTimerAlive(cmd.Process, offset, off)
	return m.connect(ctx)
}

// kernel returns the command line of the kernel.
func (m *Machine) kernel(withData bool) []string {
	args := []string{
		m.image.file("linux.uml"), fmt.Sprintf("mem=%dM", m.MemoryMiB), "umid=uml", "uml_dir=" + m.dir,
		"ubda=" + pathOf(m.root), "root=/dev/ubda", "rw",
		"con=null", "con0=null,fd:1", "ssl=null", "loglevel=3", "systemd.show_status=yes", "systemd.log_color=no",
		"systemd.hostname=" + m.Name(),
	}
	for i, address := range m.cards {
		args = append(args, fmt.Sprintf("vec%d:transport=tap,ifname=tap%d,mac=02:00:00:00:%02x:%02x", i, i, i, m.number),
			fmt.Sprintf("ip=%s:::255.255.255.0::vec%d:none", address, i))
	}
	if withData {
		args = append(args, "ubdb="+m.file("data.img"))
	}
	return args
}

// AddDisk plugs DataDisk into the running machine. The disk has an ext4 file system.
func (m *Machine) AddDisk() error {
	return configure(m.file("uml/mconsole"), "ubdb="+m.file("data.img"))
}

// PowerOff shuts the machine down, and returns how long it took until the kernel ended.
func (m *Machine) PowerOff(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	_, err := m.Run(ctx, "systemctl poweroff --no-block")
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != connectionLost) {
		return 0, err
	}
	err = m.AwaitOff(ctx)
	return time.Since(began), err
}

// AwaitOff waits until the machine has powered off.
func (m *Machine) AwaitOff(ctx context.Context) error {
	select {
	case <-m.off:
		return m.CutPower(ctx) // the kernel's helpers can outlive it
	case <-ctx.Done():
		return fmt.Errorf("%s does not power off: %w", m.Name(), context.Cause(ctx))
	}
}

// CutPower kills the kernel, so the machine loses all that it has not written to its disks. Call it at the end, too.
func (m *Machine) CutPower(ctx context.Context) error {
	err := poll(ctx, func() (bool, error) {
		pids, err := m.lab.Processes(ctx, m.number)
		if err != nil || len(pids) == 0 {
			return true, err
		}
		return false, m.lab.Vanish(ctx, m.number)
	})
	if err != nil {
		return err
	}
	<-m.off
	m.disconnect(ctx)
	return os.RemoveAll(m.file("uml"))
}

// poll calls done until it returns true or an error.
func poll(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// run runs a command on this machine. An error has its output.
func run(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
