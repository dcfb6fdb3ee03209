package haproxy

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/sdk"
)

// commandLine returns the arguments of the master process; nil if they cannot be read, for lack of permission or
// because HAProxy runs in another container.
func commandLine(master int) []string {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", master))
	if err != nil || len(data) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00")
}

// configArguments selects the arguments that determine the configuration.
func configArguments(args []string) (kept []string) {
	for i := 1; i < len(args); i++ {
		switch args[i] {
		case "-f", "-C", "-L", "-n", "-m":
			if i+1 < len(args) {
				kept = append(kept, args[i], args[i+1])
				i++
			}
		case "-S", "-p", "-x", "-sf", "-st", "-N":
			i++
		case "--":
			return append(kept, args[i:]...)
		}
	}
	return kept
}

// reserved are the variables that HAProxy sets itself. A program that is started with them behaves as a part of the
// running HAProxy. Other variables that begin with HAPROXY_ may be the admin's own.
var reserved = map[string]bool{
	"HAPROXY_BRANCH": true, "HAPROXY_CFGFILES": true, "HAPROXY_CLI": true, "HAPROXY_LOAD_SUCCESS": true,
	"HAPROXY_LOCALPEER":  true,
	"HAPROXY_MASTER_CLI": true, "HAPROXY_MWORKER": true, "HAPROXY_MWORKER_REEXEC": true, "HAPROXY_MWORKER_WAIT_ONLY": true,
	"HAPROXY_PROCESSES": true, "HAPROXY_STARTUPLOGS_FD": true, "HAPROXY_STARTUP_VERSION": true, "NOTIFY_SOCKET": true,
}

// ownEnvironment returns the environment of HAProxy's master without the reserved variables. environ has the format of
// /proc/PID/environ.
func ownEnvironment(environ []byte) (own []string) {
	for entry := range strings.SplitSeq(strings.TrimSuffix(string(environ), "\x00"), "\x00") {
		if name, _, _ := strings.Cut(entry, "="); !reserved[name] {
			own = append(own, entry)
		}
	}
	return own
}

// verifyConfig checks the configuration with the program of the running HAProxy, before a reload. If that is not
// possible, the reload itself finds errors.
func verifyConfig(ctx context.Context, master int) error {
	args := configArguments(commandLine(master))
	if len(args) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, fmt.Sprintf("/proc/%d/exe", master), append([]string{"-c"}, args...)...)
	cmd.Dir = fmt.Sprintf("/proc/%d/cwd", master)
	if env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", master)); err == nil {
		cmd.Env = ownEnvironment(env)
	}
	out, err := cmd.CombinedOutput()
	if err == nil || cmd.ProcessState == nil || !bytes.Contains(out, []byte("[ALERT]")) {
		return nil
	}
	rejection := &rejectionError{text: alerts(string(out))}
	for _, found := range generatedLine.FindAllStringSubmatch(rejection.text, -1) {
		line, _ := strconv.Atoi(found[1]) // digits
		rejection.lines = append(rejection.lines, line)
	}
	return sdk.Unavailable(time.Second, "HAProxy was not reloaded, because it would not load its configuration: %w",
		rejection)
}

// rejectionError has HAProxy's messages about a configuration that it does not load.
type rejectionError struct {
	text  string
	lines []int // of the generated file, as far as the messages name them
	// unclear: the configuration is valid, and HAProxy could still not start with it.
	unclear bool
}

func (r *rejectionError) Error() string { return r.text }

var generatedLine = regexp.MustCompile(regexp.QuoteMeta("/"+layout.ConfigFile) + `:(\d+)\]`)

// alerts returns the errors in the output of haproxy -c.
func alerts(out string) string {
	var lines []string
	for line := range strings.Lines(out) {
		if strings.Contains(line, "[ALERT]") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return strings.Join(lines[:min(len(lines), 4)], " | ")
}
