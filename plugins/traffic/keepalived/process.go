package keepalived

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// The files in the state directory.
const (
	configFile  = "keepalived.conf"
	draftFile   = "draft.conf" // the next configuration, while it is checked
	logFile     = "keepalived.log"
	parentFile  = "keepalived.pid"
	childFile   = "vrrp.pid"
	bfdFile     = "bfd.pid"
	penaltyFile = "penalty"
	linksFile   = "links.json"     // the interfaces that keepalived has used
	ownedFile   = "addresses.json" // the IPs that keepalived may have put on an interface
)

const (
	// processLimit is how long keepalived may take to start or to end.
	processLimit = 5 * time.Second
	maxLogBytes  = 1 << 20
)

// process is the private keepalived of a state directory. All its state is in files, so the next driver adopts it.
type process struct{ dir string }

func (p process) file(name string) string { return filepath.Join(p.dir, name) }

// setPenalty overwrites the file in place, so that it works on a full disk, too.
func (p process) setPenalty(penalty int) error {
	text := fmt.Sprintf("%-3d\n", penalty)
	old, _ := os.ReadFile(p.file(penaltyFile))
	if string(old) == text {
		return nil
	}
	file, err := os.OpenFile(p.file(penaltyFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}

// reconcile makes keepalived run for these addresses, or ends it if there are none.
func (p process) reconcile(ctx context.Context, addresses []vrrp.Address) error {
	unlock, err := statedir.Lock(ctx, p.dir) // during an upgrade, two drivers run
	if err != nil {
		return err
	}
	defer func() { _ = unlock() }() // nothing is written to it
	interfaces, err := readInterfaces()
	if err != nil {
		return err
	}
	config, unplaced := render(addresses, interfaces, p.file(penaltyFile))
	if config == "" {
		return errors.Join(unplaced, p.stop(ctx, syscall.SIGTERM), p.own(ctx, nil))
	}
	var ips []netip.Addr
	for _, a := range addresses {
		ips = append(ips, a.IP)
	}
	current, unconnected := readLinks(addresses, interfaces)
	unfollowed := p.followLinks(ctx, current)
	err = p.load(ctx, config)
	if err == nil {
		err = p.own(ctx, ips)
	}
	// If the change has failed, for example on a full disk, the former configuration stays in use.
	if !p.isWorking() && len(p.owned()) > 0 {
		err = errors.Join(err, p.restart(ctx))
	}
	return errors.Join(unplaced, unconnected, unfollowed, err)
}

// load checks a configuration that has changed, and gives it to the running process. That moves no address.
func (p process) load(ctx context.Context, config string) error {
	old, _ := os.ReadFile(p.file(configFile))
	if string(old) == config {
		return nil
	}
	program, err := vrrp.Program()
	if err != nil {
		return err
	}
	if err := durable.WriteFile(p.file(draftFile), []byte(config), 0o600); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, program, "--config-test", "-P", "-f", p.file(draftFile)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("keepalived refuses %s (it must be version 2.2 or newer): %w: %s",
			p.file(draftFile), err, bytes.TrimSpace(out))
	}
	if err := durable.Rename(p.file(draftFile), p.file(configFile)); err != nil {
		return err
	}
	p.signal(parentFile, syscall.SIGHUP)
	return nil
}

// own records the IPs of keepalived, and removes the former ones from the machine. A killed keepalived leaves them.
func (p process) own(ctx context.Context, ips []netip.Addr) error {
	former := p.owned()
	if slices.Equal(former, ips) {
		return nil
	}
	for _, ip := range former {
		if slices.Contains(ips, ip) {
			continue
		}
		if err := removeIP(ctx, ip); err != nil {
			return err
		}
	}
	return durable.WriteJSON(p.file(ownedFile), ips)
}

func (p process) owned() (ips []netip.Addr) {
	_ = durable.ReadJSON(p.file(ownedFile), &ips) // without the file there are none
	return ips
}

func removeIP(ctx context.Context, ip netip.Addr) error {
	interfaces, err := readInterfaces()
	if err != nil || interfaces[ip] == "" {
		return err
	}
	out, err := exec.CommandContext(ctx, "ip", "address", "flush", "dev", interfaces[ip], "to", ip.String()).
		CombinedOutput()
	if err != nil {
		return fmt.Errorf("remove %s from %s: %w: %s", ip, interfaces[ip], err, bytes.TrimSpace(out))
	}
	return nil
}

// arguments keep keepalived away from the files of another one on the machine.
func (p process) arguments(ctx context.Context, program string) []string {
	arguments := []string{
		"--dont-fork", "--dont-respawn", "--log-console", "--no-syslog", "--vrrp",
		"-f", p.file(configFile), "-p", p.file(parentFile), "-r", p.file(childFile),
	}

	// It checks this file although it uses no BFD. A build without BFD refuses the option.
	help, _ := exec.CommandContext(ctx, program, "--help").CombinedOutput() // the start reports a broken program
	if bytes.Contains(help, []byte("--bfd_pid")) {
		arguments = append(arguments, "--bfd_pid", p.file(bfdFile))
	}
	return arguments
}

// restart starts keepalived, which first removes the addresses that its predecessor has left.
func (p process) restart(ctx context.Context) error {
	if err := p.stop(ctx, syscall.SIGKILL); err != nil {
		return err
	}
	program, err := vrrp.Program()
	if err != nil {
		return errors.Join(err, p.own(ctx, nil))
	}
	log, err := os.OpenFile(p.file(logFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own descriptor
	command := exec.Command(program, p.arguments(ctx, program)...)
	command.Stdout, command.Stderr, command.Dir, command.Env = log, log, p.dir, []string{}
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := command.Start(); err != nil {
		return fmt.Errorf("start keepalived: %w", err)
	}
	go func() { _ = command.Wait() }() // isWorking notices the end
	if !await(context.WithoutCancel(ctx), p.isWorking) {
		_ = command.Process.Kill() // it has probably ended
		return fmt.Errorf("keepalived does not start: see %s", p.file(logFile))
	}
	return nil
}

// stop ends keepalived. After SIGTERM, it tells the other nodes to take over at once.
func (p process) stop(ctx context.Context, first syscall.Signal) error {
	for _, signal := range []syscall.Signal{first, syscall.SIGKILL} {
		p.signal(parentFile, signal)
		p.signal(childFile, signal)
		if await(ctx, func() bool { return p.pid(parentFile) == 0 && p.pid(childFile) == 0 }) {
			// keepalived would not start if another process had one of these ids by then
			return errors.Join(os.RemoveAll(p.file(parentFile)), os.RemoveAll(p.file(childFile)))
		}
	}
	return errors.New("keepalived does not end")
}

// pid returns the process id in a file, or 0 if that is not this keepalived.
func (p process) pid(file string) int {
	text, _ := os.ReadFile(p.file(file))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if !bytes.Contains(arguments, []byte("\x00-p\x00"+p.file(parentFile)+"\x00")) {
		return 0
	}
	return pid
}

func (p process) signal(file string, signal syscall.Signal) {
	pid := p.pid(file)
	if pid != 0 {
		_ = syscall.Kill(pid, signal) // it may have just ended
	}
}

// isWorking reports whether both processes run. A paused one would keep its addresses beside the next holder.
func (p process) isWorking() bool {
	for _, file := range []string{parentFile, childFile} {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid(file)))
		if err != nil || bytes.Contains(status, []byte("State:\tT")) {
			return false
		}
	}
	return true
}

// limitLog empties a large log. keepalived writes a line for each packet that it refuses.
func (p process) limitLog() {
	info, err := os.Stat(p.file(logFile))
	if err == nil && info.Size() > maxLogBytes {
		_ = os.Truncate(p.file(logFile), 0) // the next call tries again
	}
}

func await(ctx context.Context, isDone func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, processLimit)
	defer cancel()
	for !isDone() {
		if retry.Pause(ctx, 20*time.Millisecond) != nil {
			return false
		}
	}
	return true
}
