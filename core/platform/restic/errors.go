package restic

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/outbound"
)

var (
	// ErrNoRepository is in the error of a call if restic cannot read a repository at the address.
	ErrNoRepository = errors.New("cannot open a repository")
	// ErrWrongPassword is in the error of a call if no key of the repository fits.
	ErrWrongPassword = errors.New("wrong password")
	// ErrUnreadable is in the error of Snapshots if the store has a snapshot that restic cannot read.
	ErrUnreadable = errors.New("the list of backups is incomplete")
	// ErrDamaged is in the error of a restore if the repository lacks data of that snapshot, or has wrong data.
	ErrDamaged = errors.New("the backup is damaged")

	errLocked = errors.New("the repository is locked")
)

const (
	keptLines = 3   // of the first messages, and as many of the last
	maxLine   = 300 // characters
	minSecret = 8   // shorter values would match ordinary words
)

// stackFrame matches the lines of the stack that 0.14 prints with some errors.
var stackFrame = regexp.MustCompile(`^(\t|(github\.com|golang\.org)/\S+$|(main|runtime)\.\S+$)`)

// restic writes these texts before and after the reason why it cannot read a repository.
const (
	noConfig    = "unable to open config file"
	noConfigEnd = "Is there a repository"
)

// hasErrors is how `restic check` says that it has found damage.
const hasErrors = "repository contains errors"

// finalRefusal matches a missing bucket and wrong credentials, after which restic 0.18 would retry for 15 minutes.
var finalRefusal = regexp.MustCompile(
	`^Stat\(<config/>\) returned error, retrying after \S+: (.*(?i:does not exist|denied|signature).*)`)

// messages keeps the first lines of restic's standard error, which have the cause, and the last, which have the result.
type messages struct {
	lines                []string
	vanished, unreadable int // files of a backup

	dir   string    // in which restic runs
	began time.Time // when it was started
}

func (m *messages) add(line []byte) {
	var structured struct {
		Message string
		Item    string
		During  string
		Error   fileError
	}
	text := string(line)
	if json.Unmarshal(line, &structured) == nil {
		text = cmp.Or(structured.Message, structured.Error.Message, "cannot read "+structured.Item)
	}
	if structured.Item != "" {
		if m.hasVanished(structured.Item, structured.Error) {
			m.vanished++
		} else if structured.During != "scan" { // the scan only estimates the size
			m.unreadable++
		}
	}
	if stackFrame.MatchString(text) {
		return
	}
	text = strings.Join(strings.Fields(strings.TrimPrefix(text, "Fatal: ")), " ")
	if text == "" || len(m.lines) > 0 && strings.Contains(text, "retrying after") {
		return
	}
	m.lines = append(m.lines, text)
	if len(m.lines) > 2*keptLines {
		m.lines = slices.Delete(m.lines, keptLines, keptLines+1)
	}
}

// fileError is why restic could not read a file. Newer versions give a message; 0.14 gives a number, or nothing.
type fileError struct {
	Message string
	Err     json.RawMessage
}

// hasVanished reports whether restic could not read a file because a program has deleted it. The file can exist again
// by now, like the journal of SQLite.
func (m *messages) hasVanished(path string, cause fileError) bool {
	var number syscall.Errno
	if json.Unmarshal(cause.Err, &number) == nil {
		return number == syscall.ENOENT
	}
	if strings.HasSuffix(cause.Message, syscall.ENOENT.Error()) {
		return true
	}
	if strings.ContainsRune(path, utf8.RuneError) { // JSON has changed the name, so it cannot be looked up
		return false
	}

	if !filepath.IsAbs(path) {
		path = filepath.Join(m.dir, path)
	}
	created, err := creationTime(path)
	return errors.Is(err, fs.ErrNotExist) || cause.Message == "" && created.After(m.began)
}

// explain turns a failed run into an error with a code. It goes by the text, because 0.14 has one exit code for all.
func (r *Repository) explain(command string, said *messages, exit error) error {
	var short []string
	for _, line := range said.lines {
		short = append(short, fmt.Sprintf("%.*s", maxLine, r.hideSecrets(line)))
	}
	text := cmp.Or(strings.Join(short, "; "), exit.Error())
	advice := outbound.Advice(strings.Join(said.lines, "\n"))
	switch {
	case strings.Contains(text, "wrong password"):
		return core.Errorf(core.CodeInvalid, "%w for the repository %s", ErrWrongPassword, Redact(r.Address))
	case strings.Contains(text, noConfig):
		cause, _, _ := strings.Cut(text, noConfigEnd)
		return core.Errorf(core.CodeInvalid, "%w at %s: %s", ErrNoRepository, Redact(r.Address),
			strings.TrimRight(cause, "; ")+advice).
			WithHint("check the address and the credentials; a directory must be the same on all nodes, as with NFS")
	case strings.Contains(text, "unable to start the sftp session"): // restic may exit before it prints the words of ssh
		return core.Errorf(core.CodeConflict, "restic %s: %s", command, text).
			WithHint("root on every node must be able to run `ssh USER@HOST` without a question about a host key or a password")
	case strings.Contains(text, "already locked"):
		return core.Errorf(core.CodeConflict, "%w: %s", errLocked, text).
			WithHint("if that process has ended, its lock expires after 30 minutes")
	}
	if cause := damageCause.FindString(strings.Join(short, "\n")); command == "restore" && cause != "" {
		return core.Errorf(core.CodeConflict, "restic %s: %s: %w", command, cause, ErrDamaged).
			WithHint("choose another backup with -from")
	}
	if cause, hint := findCause(short); command == "restore" && cause != "" {
		return core.Errorf(core.CodeConflict, "restic %s: %s", command, cause+advice).WithHint("%s", hint)
	}
	return core.Errorf(core.CodeConflict, "restic %s: %s", command, text+advice)
}

// explainEnd adds a missing proxy or CA to the reason for which a caller has given up. restic 0.18 would retry such a
// failure for 15 minutes, so it never becomes the result of the run.
func (r *Repository) explainEnd(reason error, said *messages) error {
	end, isOwn := core.AsError(reason)
	if !isOwn {
		return reason
	}

	for _, line := range said.lines {
		if advice := outbound.Advice(line); advice != "" {
			return core.Errorf(end.Code, "%w: %.*s%s", reason, maxLine, r.hideSecrets(line), advice).WithHint("%s", end.Hint)
		}
	}
	return reason
}

// damageCause matches what restic says about damaged data.
var damageCause = regexp.MustCompile(`ciphertext verification failed|wrong data returned|invalid data returned|` +
	`not found in (repository|index)|The specified key does not exist`)

// fetchCauses are the other usual reasons why a fetch fails. restic repeats them for each file.
var fetchCauses = []struct {
	said *regexp.Regexp
	hint string
}{
	{regexp.MustCompile(`no space left on device|disk quota exceeded`), "free some room on that node, and restore again"},
	{
		regexp.MustCompile(`connection refused|connection reset by peer|no such host|no route to host|i/o timeout`),
		"the node does not reach the store of the repository; restore again when it does",
	},
}

// findCause returns the part of restic's messages that says why a fetch has failed, and the remedy; empty: not known.
func findCause(lines []string) (cause, hint string) {
	for _, known := range fetchCauses {
		if cause := known.said.FindString(strings.Join(lines, "\n")); cause != "" {
			return cause, known.hint
		}
	}
	return "", ""
}

// hideSecrets removes credentials from a message, which the audit log may keep for ever.
func (a *Access) hideSecrets(text string) string {
	text = Redact(text)
	for name, value := range a.Env {
		if len(value) >= minSecret && secretVariable.MatchString(name) {
			text = strings.ReplaceAll(text, value, "$"+name)
		}
	}
	return text
}
