// Package remote runs shell scripts as root on other machines, over the system's ssh. Host keys, agents and jump hosts
// are left to ssh and its configuration.
package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

const (
	// marker ends what the start files of the user's shell print.
	marker = "instar-output"
	// prelude begins each script. sudo drops SSH_CONNECTION, so it comes as an argument.
	prelude = `SSH_CONNECTION=$1; shift; export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"; echo ` + marker + "\n"
	// asRoot runs the script $0.
	asRoot = `sudo="sudo -kn"; [ "$(id -u)" != 0 ] || sudo=; LC_ALL=C exec $sudo sh -ec "$0" sh "$SSH_CONNECTION" "$@"`

	sshFailed = 255 // its exit status, instead of the script's

	shownLines = 20 // of the errors of a script
	maxTempDir = 50 // bytes; the path of a socket has at most 103, and ssh adds 17
)

// Destinations checks the destinations of a command line. The user of the first one is the default for the others.
func Destinations(arguments []string) ([]string, error) {
	var out []string
	defaultUser := ""
	for i, argument := range arguments {
		rest := strings.TrimPrefix(argument, "ssh://")
		scheme, at := strings.TrimSuffix(argument, rest), strings.LastIndex(rest, "@")
		user, host := rest[:at+1], rest[at+1:]
		if host == "" || user == "@" || rest[0] == '-' || host[0] == '-' || strings.ContainsFunc(rest, unicode.IsSpace) {
			return nil, ui.Usage("%q is not a valid machine (examples: n1, ops@10.0.0.1, ssh://ops@n1:2222)", argument)
		}
		if inner, ok := strings.CutPrefix(host, "["); ok && scheme == "" { // ssh takes brackets only in a URL
			if bare, hasNoPort := strings.CutSuffix(inner, "]"); hasNoPort && strings.Contains(bare, ":") {
				host = bare
			} else {
				scheme = "ssh://"
			}
		}
		if i == 0 {
			defaultUser = user
		} else if user == "" {
			user = defaultUser
		}
		if slices.Contains(out, scheme+user+host) {
			return nil, ui.Usage("%s is listed twice", argument)
		}
		out = append(out, scheme+user+host)
	}
	return out, nil
}

// Host returns the name or the IP address in a destination.
func Host(destination string) string {
	if u, err := url.Parse(destination); err == nil && u.Scheme == "ssh" {
		return u.Hostname()
	}
	return destination[strings.LastIndex(destination, "@")+1:]
}

// Script is a shell script, which ends at its first failure.
type Script struct {
	Title string // names it in errors
	Text  string
	Args  []string  // $1 and so on. Process lists show them, so a secret must be in Input
	Input io.Reader // nil: none
}

// Shell runs scripts, one at a time. Those for one machine share a connection.
type Shell struct {
	// AskPassword is called at most once, for the first machine whose sudo needs a password. May be nil.
	AskPassword func(destination string) (string, error)

	password      string
	needsPassword map[string]bool // by destination; missing: unknown
	isRefused     bool

	dir          string // has the sockets of the connections
	destinations []string
	unlocks      []func()
}

// Open returns a Shell, which the caller must close.
func Open() (*Shell, error) {
	if _, err := exec.LookPath("ssh"); err != nil {
		return nil, ui.Failed("this command needs the program ssh").WithHint("install the client of OpenSSH")
	}
	parent := os.TempDir()
	if len(parent) > maxTempDir {
		parent = "/tmp"
	}
	dir, err := os.MkdirTemp(parent, "instar-ssh-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for ssh: %w", err)
	}
	return &Shell{dir: dir, needsPassword: map[string]bool{}}, nil
}

// Close ends the connections.
func (s *Shell) Close() {
	for _, unlock := range s.unlocks {
		unlock()
	}
	for _, destination := range s.destinations {
		_ = exec.Command("ssh", "-S", s.socket(destination), "-O", "exit", "--", destination).Run() // it may have ended
	}
	_ = os.RemoveAll(s.dir) // a temporary directory
}

func (s *Shell) socket(destination string) string {
	if !slices.Contains(s.destinations, destination) {
		s.destinations = append(s.destinations, destination)
	}
	return filepath.Join(s.dir, fmt.Sprint(slices.Index(s.destinations, destination)))
}

func (s *Shell) command(ctx context.Context, destination string, script Script) *exec.Cmd {
	words := []string{asRoot, prelude + script.Text}
	if s.needsPassword[destination] {
		words = []string{withPassword, skipPassword + prelude + script.Text}
	}
	return s.ssh(ctx, destination, append(words, script.Args...)...)
}

// ssh returns the command that runs `sh -c` with some arguments on a machine.
func (s *Shell) ssh(ctx context.Context, destination string, words ...string) *exec.Cmd {
	command := "sh -c"
	for _, word := range words {
		command += " '" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
	}
	return exec.CommandContext(ctx, "ssh", "-T", "-S", s.socket(destination), "-o", "ControlMaster=auto",
		"-o", "ControlPersist=300", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=20", "--", destination, command)
}

// Run returns the standard output of a script, also if it fails. An error has the last lines of its standard error,
// but never its output, which may be a token.
func (s *Shell) Run(ctx context.Context, destination string, script Script) (string, error) {
	if err := s.authorize(ctx, destination); err != nil {
		return "", err
	}

	input := []io.Reader{strings.NewReader(s.passwordLines(destination))}
	if script.Input != nil {
		input = append(input, script.Input)
	}
	script.Input = io.MultiReader(input...)
	return s.run(ctx, destination, script)
}

func (s *Shell) run(ctx context.Context, destination string, script Script) (string, error) {
	return s.await(ctx, s.command(ctx, destination, script), destination, script)
}

// await runs the command of a script, and explains its failure.
func (s *Shell) await(ctx context.Context, cmd *exec.Cmd, destination string, script Script) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = script.Input, &stdout, &stderr
	cmd.WaitDelay = 5 * time.Second // the shared connection can hold the pipes
	err := cmd.Run()
	_, out, hasStarted := strings.Cut(stdout.String(), marker+"\n")
	said := strings.Split(strings.TrimSpace(strings.ReplaceAll(stderr.String(), "\r", "")), "\n")
	last := strings.TrimRight("\n  "+strings.Join(said[max(0, len(said)-shownLines):], "\n  "), " \n")
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case !hasStarted && s.AskPassword == nil && passwordRequired.MatchString(last):
		return "", fmt.Errorf("%s: to give sudo a password, use a terminal, or name a program in SUDO_ASKPASS%s",
			destination, last)
	case !hasStarted:
		return "", fmt.Errorf("%s: cannot run a command as root; that needs ssh and sudo%s", destination, last)
	case cmd.ProcessState.ExitCode() == sshFailed:
		return out, fmt.Errorf("%s: %s: ssh has lost its connection%s", destination, script.Title, last)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return out, fmt.Errorf("%s: %s: %w%s", destination, script.Title, err, last)
	}
	return out, nil
}
