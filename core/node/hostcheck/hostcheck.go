// Package hostcheck finds what is missing or in the way on the machine under a node, for `instard check`. It changes
// nothing.
package hostcheck

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Status is the result of one check.
type Status string

// The results.
const (
	OK        Status = "ok"
	Unchecked Status = "unchecked" // it could not be looked at
	Warning   Status = "warning"   // instar works, with a risk
	Problem   Status = "problem"   // something does not work
)

// Finding is one result.
type Finding struct {
	Check   string `json:"check"`
	Status  Status `json:"status"`
	Message string `json:"message"`
	Command string `json:"command,omitempty"` // for a shell of root
}

// Node is what the checks need to know of a node's configuration.
type Node struct {
	DataDir   string
	Volumes   []string // directories that services may use
	Listeners []Listener
	Peers     []string // host:port of the other members
	Targets   []Target
	// DriverError says which drivers are missing, or which targets are invalid.
	DriverError error
}

// Listener is an address at which the node listens.
type Listener struct {
	Name, Address string
	ForMembers    bool // other members must reach it; otherwise only clients may need it
}

// Target is a configured target, with the defaults of its driver.
type Target struct {
	Driver, Name string
	Config       map[string]json.RawMessage
}

// text returns an attribute that is a string.
func (t Target) text(attribute string) (value string) {
	_ = json.Unmarshal(t.Config[attribute], &value) // it may be missing
	return value
}

// commandTimeout limits each program and request.
const commandTimeout = 20 * time.Second

// checker collects the findings of one run.
type checker struct {
	Node
	root     string // of /sys, /run and /etc
	command  func(ctx context.Context, program string, args ...string) (string, error)
	check    string // that runs now
	findings []Finding
	bridges  []bridge // found by the checks of targets
	projects []bridge // those of them that the bridges of projects call
}

// Run checks this machine.
func Run(ctx context.Context, node Node) []Finding {
	c := &checker{Node: node, root: "/", command: runCommand}
	for _, step := range []struct {
		name string
		run  func(context.Context)
	}{
		{"drivers", c.checkDrivers},
		{"ports", c.checkPorts},
		{"address", c.checkAddresses},
		{"cgroups", c.checkCgroups},
		{"clock", c.checkClock},
		{"docker", c.checkEngines},
		{"firewall", c.checkFirewall},
		{"names", c.checkNames},
		{"rsync", c.checkRsync},
		{"restic", c.checkRestic},
		{"selinux", c.checkSELinux},
		{"storage", c.checkStorage},
		{"systemd", c.checkUnits},
	} {
		c.check = step.name
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		step.run(ctx)
		cancel()
	}
	return c.findings
}

func (c *checker) add(status Status, command, format string, args ...any) {
	f := Finding{Check: c.check, Status: status, Message: fmt.Sprintf(format, args...), Command: command}
	if !slices.Contains(c.findings, f) {
		c.findings = append(c.findings, f)
	}
}

// otherwiseOK adds a message if the current check has found nothing.
func (c *checker) otherwiseOK(format string, args ...any) {
	if !slices.ContainsFunc(c.findings, func(f Finding) bool { return f.Check == c.check }) {
		c.add(OK, "", format, args...)
	}
}

// unchecked says what could not be looked at, and why.
func (c *checker) unchecked(what string, err error) {
	if os.Geteuid() != 0 {
		c.add(Unchecked, "", "%s: run this check as root (%v)", what, err)
		return
	}
	c.add(Unchecked, "", "%s: %v", what, err)
}

// read returns the text of a file of the system; empty if there is none.
func (c *checker) read(path string) string {
	data, _ := os.ReadFile(filepath.Join(c.root, path))
	return strings.TrimSpace(string(data))
}

func (c *checker) exists(path string) bool {
	_, err := os.Stat(filepath.Join(c.root, path))
	return err == nil
}

func (c *checker) targetsOf(driver string) []Target {
	return slices.DeleteFunc(slices.Clone(c.Targets), func(t Target) bool { return t.Driver != driver })
}

// install returns the command that installs packages, by their names in Debian and in Fedora.
func (c *checker) install(debian, fedora string) string {
	if c.exists("/etc/debian_version") {
		return "apt-get install " + debian
	}
	return "dnf install " + fedora
}

func runCommand(ctx context.Context, program string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, program, args...).Output()
	return strings.TrimSpace(string(out)), err
}

// quote makes a text one word of a shell.
func quote(text string) string {
	if strings.ContainsAny(text, " \t\n'\"\\$`&|;<>()*?[]{}#~!") {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	return text
}
