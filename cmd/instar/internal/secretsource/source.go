// Package secretsource reads the values of secrets from the sources that a declaration names. It runs on the machine of
// the user or pipeline that applies the declaration, with their permissions. The cluster needs no access to the
// sources.
package secretsource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/textfile"
)

// Read returns the current value of a source.
func Read(ctx context.Context, s *core.SecretSource) ([]byte, error) {
	switch s.Kind {
	case core.SecretFromVariable:
		return s.Value, nil
	case core.SecretFromFile:
		value, err := file(s.Path)
		if !s.Verbatim {
			value, _ = Text(value)
		}
		return value, err
	case core.SecretFromAge:
		value, err := ageFile(s.Path)
		value, _ = Text(value)
		return value, err
	case core.SecretFromSops:
		return sops(ctx, s)
	case core.SecretFromVault:
		return vault(ctx, s)
	}
	return nil, fmt.Errorf("a secret comes from a file, age, sops or vault, not from %q", s.Kind)
}

// Text removes what editors add to a single line: the newline at its end, and the byte order mark of Windows. note says
// what it removed.
func Text(value []byte) (text []byte, note string) {
	text, changes := value, []string(nil)
	if decoded, err := textfile.Decode(value); err == nil && !bytes.Equal(decoded, value) {
		text, changes = decoded, append(changes, "the value was converted to UTF-8 without a byte order mark")
	}
	line := bytes.TrimSuffix(bytes.TrimSuffix(text, []byte("\n")), []byte("\r"))
	if len(line) < len(text) && len(line) > 0 && !bytes.ContainsFunc(line, isControl) &&
		bytes.HasSuffix(text, []byte("\n")) {
		text, changes = line, append(changes, "the line break at the end was removed")
	}
	return text, strings.Join(changes, ", and ")
}

// isControl reports whether a character is not part of a line of text. The last byte of a binary key may be a newline,
// too.
func isControl(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }

func file(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, fmt.Errorf("%s is not a regular file", path))
	}
	return limited(f)
}

func limited(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, core.MaxSecretBytes+1))
	if err == nil && len(data) > core.MaxSecretBytes {
		err = fmt.Errorf("the value has more than %d bytes", core.MaxSecretBytes)
	}
	return data, err
}

// sops decrypts one value with the program sops, which supports all its kinds of keys.
func sops(ctx context.Context, s *core.SecretSource) ([]byte, error) {
	args := []string{"--decrypt"} // the subcommand exists only since version 3.9
	if s.Field != "" {
		args = append(args, "--extract", sopsPath(s.Field))
	}
	cmd := exec.CommandContext(ctx, "sops", append(args, s.Path)...)
	var out, problem bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &problem
	err := cmd.Run()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return nil, errors.New("the program sops is not installed on this machine: https://getsops.io")
	case err != nil:
		return nil, fmt.Errorf("sops: %w: %s", err, strings.TrimSpace(problem.String()))
	}
	value, err := limited(&out)
	if s.Field == "" {
		value, _ = Text(value)
	}
	return value, err
}

// sopsPath converts a field such as db.password to the syntax of sops. A field in that syntax can name items of lists,
// and keys that contain dots.
func sopsPath(field string) string {
	if strings.HasPrefix(field, "[") {
		return field
	}
	var path strings.Builder
	for name := range strings.SplitSeq(field, ".") {
		fmt.Fprintf(&path, "[%q]", name)
	}
	return path.String()
}
