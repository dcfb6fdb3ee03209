package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

// The password travels as the first line of the standard input, where sudo reads it. So it is in no argument, variable
// or file.

const (
	// withPassword is asRoot for a sudo that asks. It ignores remembered credentials, so that it always takes the line.
	withPassword = `LC_ALL=C exec sudo -kS -p '' sh -ec "$0" sh "$SSH_CONNECTION" "$@"`
	// skipPassword keeps the password out of the input of a script, also if sudo has stopped asking.
	skipPassword  = `while IFS= read -r line && [ "$line" != ` + endOfPassword + ` ]; do :; done; unset line` + "\n"
	endOfPassword = "instar-input"

	// tryOnce gives sudo the line on the standard input, and prints the marker if sudo takes it. After a wrong password,
	// sudo asks again. PAM would count any end of that question as a second failure, also the end of the input. So the
	// input stays open, and the script kills its sudo at the second prompt.
	tryOnce = `export LC_ALL=C; exec 3<&0
(sh -c 'echo $$; exec sudo -kS -p "$0" sh -ec "echo ` + marker + `"' 'instar-prompt
' <&3 2>&1 &) | {
  read -r pid; asked=
  while IFS= read -r line; do
    case $line in
    *` + marker + `) echo ` + marker + `; exit 0 ;;
    *instar-prompt) [ -z "$asked" ] || { kill -KILL "$pid" 2>/dev/null; break; }; asked=yes ;;
    *) printf '%s\n' "$line" >&2 ;;
    esac
  done
  exit 1
}`

	// otherQuestionTimeout ends the input of a sudo that asks for something else, such as a one-time code.
	otherQuestionTimeout = 30 * time.Second
)

// passwordRequired matches the refusals of sudo and sudo-rs.
var passwordRequired = regexp.MustCompile(`(password|authentication) is required`)

// authorize finds out whether sudo needs a password on a machine, and tries it there once. After a refusal, nothing
// runs on any machine: further attempts could lock the account.
func (s *Shell) authorize(ctx context.Context, destination string) error {
	if s.isRefused {
		return fmt.Errorf("%s: not tried, because there is no working password for sudo", destination)
	}
	if _, isKnown := s.needsPassword[destination]; isKnown || s.AskPassword == nil {
		return nil
	}

	_, err := s.run(ctx, destination, Script{})
	if err == nil {
		s.needsPassword[destination] = false
		return nil
	}
	if !passwordRequired.MatchString(err.Error()) {
		return err
	}

	s.needsPassword[destination] = true
	err = s.tryPassword(ctx, destination)
	s.isRefused = err != nil
	return err
}

func (s *Shell) tryPassword(ctx context.Context, destination string) error {
	if s.password == "" {
		password, err := s.AskPassword(destination)
		if err != nil {
			return fmt.Errorf("read the password for sudo: %w", err)
		}
		s.password = strings.TrimRight(password, "\r\n")
	}
	if s.password == "" || strings.ContainsAny(s.password, "\r\n") {
		return errors.New("the password for sudo must be one line")
	}

	input, feed, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("pass the password to sudo: %w", err)
	}
	defer func() { _, _ = input.Close(), feed.Close() }() // the result is known by then
	defer time.AfterFunc(otherQuestionTimeout, func() { _ = feed.Close() }).Stop()
	go func() { _, _ = feed.WriteString(s.password + "\n") }() // without the line, sudo fails

	cmd := s.ssh(ctx, destination, tryOnce)
	_, err = s.await(ctx, cmd, destination, Script{Input: input})
	return err
}

// passwordLines returns what comes before the input of a script.
func (s *Shell) passwordLines(destination string) string {
	if !s.needsPassword[destination] {
		return ""
	}
	return s.password + "\n" + endOfPassword + "\n"
}
