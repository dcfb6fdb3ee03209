package access

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// typeInto runs a program in a new terminal, types keys, and returns what the terminal has received until the program's
// end.
func typeInto(c *harness.Cluster, keys string, command ...string) string {
	c.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	harness.FailOn(c.T, err)
	defer func() { _ = master.Close() }() // it was read completely
	harness.FailOn(c.T, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	harness.FailOn(c.T, err)
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	harness.FailOn(c.T, err)

	cmd, home := exec.CommandContext(c.Context(), command[0], command[1:]...), c.TempDir()
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = home, slave, slave, slave
	cmd.Env = append(c.Node.Environment(), "TERM=xterm", "HOME="+home, "PATH="+harness.Built.Bin+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	harness.FailOn(c.T, cmd.Start())
	harness.FailOn(c.T, slave.Close()) // the program has its own
	_, err = master.WriteString(keys)
	harness.FailOn(c.T, err)
	shown, _ := io.ReadAll(master) // it ends with EIO
	_ = cmd.Wait()                 // callers judge the output
	return string(shown)
}

func TestTabKeyChangesNothing(t *testing.T) {
	t.Parallel()
	const installed = `_instar() { COMPREPLY=($("${COMP_WORDS[@]:0:COMP_CWORD}" --generate-bash-completion ` +
		`2>/dev/null)); }; complete -F _instar instar`
	c := harness.NewCluster(t)
	for _, version := range []string{"1", "2"} {
		c.Must("apply", "-yes",
			harness.DeclarationFile(t, harness.Greeter("shop", fmt.Sprintf("env = { VERSION = %q }", version))))
	}
	// Ctrl-A goes to the beginning of the line, which is then printed
	press := func(c *harness.Cluster, setup string, shell ...string) string {
		return typeInto(c, setup+"\ninstar rollback shop -detach -reason \t\x01: \ninstar rollb\t\x01printf '%s,' \nexit\n",
			shell...)
	}
	for name, complete := range map[string]func(c *harness.Cluster) string{
		"bash": func(c *harness.Cluster) string {
			return press(c, "source <(instar completion bash)", "bash", "--norc", "-i")
		},
		"bash with a former script": func(c *harness.Cluster) string { return press(c, installed, "bash", "--norc", "-i") },
		"zsh": func(c *harness.Cluster) string {
			return press(c, "bindkey -e; autoload compinit; compinit -u -D; source <(instar completion zsh)", "zsh", "-f", "-i")
		},
		"fish": func(c *harness.Cluster) string {
			return typeInto(c, "", "fish",
				"-N", "-c", `instar completion fish | source; complete -C "instar rollback shop -detach -reason "
printf 'instar,%s,' (complete -C "instar rollb" | cut -f 1)`)
		},
	} {
		c.Subtest(name, func(c *harness.Cluster) {
			before := c.Service().Service.Rollouts
			shown := complete(c)
			if c.Service().Service.Rollouts != before {
				c.Errorf("the Tab key has begun a rollback: %s", c.Rollout().Reason)
				c.Must("rollback", "shop", "-to", "2")
			}
			if name != "bash with a former script" && !strings.Contains(shown, "instar,rollback,") {
				c.Errorf("the Tab key does not complete a command:\n%q", shown)
			}
		})
	}
}

func TestTerminalShowsControlCodesAsText(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes", harness.DeclarationFile(t, `service "shop" {
  grace = "1s"
  compute "process" { command = ["/bin/sh", "-c", "printf 'one\\033[8m\u202etwo\\n'; exec sleep 3600"] }
  health "command" {
    command     = ["/bin/true"]
    healthy_for = "1ms"
  }
  rollout { bake = "0s" }
}`))
	c.Await("the instance has printed its line", func() bool { return strings.Contains(c.Must("logs", "shop"), "two") })
	c.Must("checkpoint", "create", "before", "-reason", "one\u202etwo")
	c.Must("service", "scale", "shop", "0", "-wait")
	c.Await("its output is kept", func() bool {
		_, out := c.Instar("logs", "shop", "-ended")
		return strings.Contains(out, "two")
	})
	for _, line := range []string{
		"instar checkpoint list", "instar logs shop -ended", "TERM=dumb instar logs shop -ended",
		"instar logs shop -ended -o json",
	} {
		shown := typeInto(c, "", "sh", "-c", line)
		if strings.Contains(shown, "\x1b[8m") || strings.Contains(shown, "\u202e") || !strings.Contains(shown, "two") {
			t.Errorf("%s shows %q", line, shown)
		}
	}
}
