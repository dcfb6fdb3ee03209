// Package restic runs the program restic, 0.14 or newer. Secrets reach it in its environment, never as arguments.
//
// Each call costs about half a second, in which restic derives its key from the password.
package restic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// exitGrace is the time in which an interrupted restic can remove its lock.
	exitGrace = 10 * time.Second
	// staleAfter is a little more than the age at which restic takes the lock of another host for stale.
	staleAfter = 32 * time.Minute
	// exitIncomplete is the exit code of a backup that could not read all files.
	exitIncomplete = 3
)

// Access has what opens a repository. All of it is secret, because an address can contain a password.
type Access struct {
	Address  string            `json:"address"`
	Password string            `json:"password"`
	KeyHint  string            `json:"key_hint,omitempty"` // the id of the password's key, so that no other is tried
	Env      map[string]string `json:"env,omitempty"`      // the credentials of the store
}

// Repository is a restic repository. Only Address and Password are required.
type Repository struct {
	Access
	CacheDir    string // empty: no cache
	UploadLimit int    // KiB a second; 0: none
}

// call is one run of restic.
type call struct {
	args   []string
	dir    string
	passed []*os.File // from descriptor 3 on
	stdin  io.Reader
	feed   Stream // writes the input, instead of stdin
	stdout io.Writer
	// printsStatus: stdout gets the progress each second, and no data.
	printsStatus bool
	isQuery      bool      // it reads only metadata, and a user may wait for it
	activity     *activity // of the feed; may be nil

	yields bool // it gets the processor after the services
	// allowsVanished accepts a snapshot that lacks only files that were deleted before restic could read them.
	allowsVanished bool

	onMessage func(line []byte) // gets each line of standard error; may be nil
	onLocked  func()            // is called while it waits for a lock that is not stale; may be nil
}

// run runs restic, and returns its messages as an error if it fails.
func (r *Repository) run(ctx context.Context, c call) error {
	if c.feed != nil {
		return r.runFed(ctx, c)
	}
	program, err := exec.LookPath("restic")
	if err != nil {
		return Program{Version: NotInstalled}.Check(r.Address)
	}
	args := slices.Concat([]string{program}, r.options(), c.args)
	if nice, err := exec.LookPath("nice"); err == nil && c.yields {
		args = append([]string{nice, "-n", "5"}, args...)
	}
	said := messages{dir: c.dir, began: time.Now()}
	attempt, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	note := func(line []byte) {
		if refusal := finalRefusal.FindSubmatch(line); refusal != nil {
			line = []byte(noConfig + ": " + string(refusal[1]) + "; " + noConfigEnd)
			giveUp(nil)
		}
		said.add(line)
		if c.onMessage != nil {
			c.onMessage(line)
		}
	}
	cmd := exec.CommandContext(attempt, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.ExtraFiles = c.dir, r.environment(), c.passed
	active := cmp.Or(c.activity, new(activity))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.stdin, active.stdout(&c), active.statusTo(&lines{each: note})
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, exitGrace
	err = runAsChild(cmd, func(pid int) {
		if active.awaitStall(attempt, c.stallLimit(), func() (int64, error) { return bytesMoved(pid) }) {
			giveUp(errStalled)
		}
	})
	switch {
	case ctx.Err() != nil:
		return r.explainEnd(context.Cause(ctx), &said)
	case errors.Is(context.Cause(attempt), errStalled):
		return r.explainStall(&c, &said)
	case c.allowsVanished && cmd.ProcessState.ExitCode() == exitIncomplete && said.vanished > 0 && said.unreadable == 0:
	case err != nil:
		return r.blameProgram(ctx, r.explain(c.args[0], &said, err))
	}
	return nil
}

// Invocation is how restic is called for a repository, without a command. It is secret.
type Invocation struct{ Args, Env []string }

// Invocation returns what another process needs to call restic as this one does, but without its cache.
func (r *Repository) Invocation() (Invocation, error) {
	program, err := exec.LookPath("restic")
	if err != nil {
		return Invocation{}, Program{Version: NotInstalled}.Check(r.Address)
	}
	plain := Repository{Access: r.Access}
	return Invocation{Args: append([]string{program}, plain.options()...), Env: plain.environment()}, nil
}

func (r *Repository) options() []string {
	options := []string{"--no-cache"}
	if r.CacheDir != "" {
		options = []string{"--cache-dir", r.CacheDir}
	}
	if r.UploadLimit > 0 {
		options = append(options, "--limit-upload", strconv.Itoa(r.UploadLimit))
	}
	if file := r.Env["RESTIC_CACERT"]; file != "" { // 0.14 does not know the variable
		options = append(options, "--cacert", file)

		// With that option, restic ignores SSL_CERT_FILE.
		if company := outbound.CAFile(); company != "" {
			options = append(options, "--cacert", company)
		}
	}
	return options
}

// environment omits restic's own variables of this process: they may be about another repository.
func (r *Repository) environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "RESTIC_") })
	for name, value := range r.Env {
		env = append(env, name+"="+value)
	}
	return append(env, "RESTIC_REPOSITORY="+r.addressWithLogin(), "RESTIC_PASSWORD="+r.Password,
		"RESTIC_KEY_HINT="+r.KeyHint, "RESTIC_PROGRESS_FPS=1")
}

// read runs a command that changes nothing, and returns its output. It takes no lock, so it works with a stale lock
// and with a store that is full or read-only.
func (r *Repository) read(ctx context.Context, args ...string) ([]byte, error) {
	var out bytes.Buffer
	err := r.run(ctx, call{args: append(args, "--no-lock"), stdout: &out, isQuery: true})
	return out.Bytes(), err
}

// runLocked runs a command that locks the repository. If that is locked already, it removes stale locks and tries
// again, once and then for the time of patience.
func (r *Repository) runLocked(ctx context.Context, c call, patience time.Duration) error {
	deadline, pause := time.Now().Add(patience), retry.Backoff{First: 100 * time.Millisecond, Most: time.Minute}
	for attempt := 0; ; attempt++ {
		err := r.run(ctx, c)
		if !errors.Is(err, errLocked) || attempt > 0 && time.Now().After(deadline) {
			return err
		}
		if attempt > 0 && c.onLocked != nil {
			c.onLocked()
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
		if err := r.run(ctx, call{args: []string{"unlock"}}); err != nil {
			return err
		}
	}
}

// lines is a writer that passes on each line.
type lines struct {
	each func(line []byte)
	rest []byte
}

func (l *lines) Write(data []byte) (int, error) {
	l.rest = append(l.rest, data...)
	for {
		line, rest, found := bytes.Cut(l.rest, []byte("\n"))
		if !found {
			return len(data), nil
		}
		l.each(bytes.TrimPrefix(line, []byte("\r\x1b[2K"))) // some versions clear the line without a terminal, too
		l.rest = rest
	}
}
