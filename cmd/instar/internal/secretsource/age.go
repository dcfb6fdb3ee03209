package secretsource

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/instarhq/instar/sdk/textfile"
)

// ageFile decrypts an age file, armored or not. It finds the identities where sops does.
func ageFile(path string) ([]byte, error) {
	data, err := textfile.ReadBytes(path, textfile.MaxBytes)
	if err != nil {
		return nil, err
	}
	identities, err := identities()
	if err != nil {
		return nil, err
	}
	var in io.Reader = bytes.NewReader(data)
	if text, err := textfile.Decode(data); err == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte(armor.Header)) {
		in = armor.NewReader(bytes.NewReader(textfile.Lines(bytes.TrimSpace(text))))
	}
	out, err := age.Decrypt(in, identities...)
	if err != nil && !errors.As(err, new(*age.NoIdentityMatchError)) {
		// the cause quotes the file
		return nil, fmt.Errorf("%s is damaged, or not encrypted with age; create it with `age -a -o FILE`", path)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return limited(out)
}

// The sources of age identities.
const (
	envKey  = "SOPS_AGE_KEY"
	envFile = "SOPS_AGE_KEY_FILE"
)

// identities returns the age identities of all sources.
func identities() ([]age.Identity, error) {
	text := []byte(os.Getenv(envKey))
	if path := os.Getenv(envFile); path != "" {
		more, err := textfile.Read(path)
		if err != nil && len(text) == 0 {
			return nil, fmt.Errorf("%s: %w", envFile, err)
		}
		text = fmt.Appendf(text, "\n%s", more)
	}
	if config, err := os.UserConfigDir(); err == nil {
		more, err := textfile.Read(filepath.Join(config, "sops", "age", "keys.txt"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && len(text) == 0 {
			return nil, err
		}
		text = fmt.Appendf(text, "\n%s", more)
	}
	found, err := ParseIdentities(text)
	if err != nil {
		return nil, fmt.Errorf("age identities in %s, %s and ~/.config/sops/age/keys.txt: %w", envKey, envFile, err)
	}
	return found, nil
}

var identityPattern = regexp.MustCompile(`(?i)AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]+`)

// ParseIdentities returns the age identities in a text. It ignores all other text, because keys come from notes,
// password managers and JSON. The error never contains a key.
func ParseIdentities(text []byte) ([]age.Identity, error) {
	matches := identityPattern.FindAll(text, -1)
	if len(matches) == 0 {
		return nil, errors.New("no key begins with AGE-SECRET-KEY-")
	}
	var all []age.Identity
	for _, match := range matches {
		if found, err := age.ParseIdentities(bytes.NewReader(bytes.ToUpper(match))); err == nil {
			all = append(all, found...)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("the key is incomplete or has a wrong character")
	}
	return all, nil
}
