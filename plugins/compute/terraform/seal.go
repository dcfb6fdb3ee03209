package terraform

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"

	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/textfile"
)

// stateFiles are the names under which terraform writes a state in its folder.
var stateFiles = []string{"terraform.tfstate", "terraform.tfstate.backup", unsavedState}

// seal encrypts the state that terraform has left, and removes the plain one.
func (j *job) seal() error {
	if j.Key == "" {
		return nil
	}
	return seal(j.Dir, j.Key)
}

func seal(dir, key string) error {
	plain, err := os.ReadFile(filepath.Join(dir, workDir, stateFiles[0]))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	identity, err := age.ParseX25519Identity(key)
	if err != nil {
		return err
	}
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, identity.Recipient())
	if err != nil {
		return err
	}
	if _, err := w.Write(plain); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(dir, sealedFile), sealed.Bytes(), 0o600); err != nil {
		return err
	}
	return removeState(dir)
}

// removeState removes the plain state, of which there is an encrypted copy.
func (j *job) removeState() error {
	if j.Key == "" {
		return nil
	}
	return removeState(j.Dir)
}

func removeState(dir string) error {
	for _, name := range stateFiles {
		if err := os.Remove(filepath.Join(dir, workDir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// unseal writes the state for terraform. A plain one is newer: its job was killed before it could encrypt it.
func (j *job) unseal() error {
	if j.Key == "" {
		return nil
	}
	plain := filepath.Join(j.Dir, workDir, stateFiles[0])
	if _, err := os.Stat(plain); err == nil {
		return nil
	}
	sealed, err := os.Open(filepath.Join(j.Dir, sealedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // nothing was applied
	}
	if err != nil {
		return err
	}
	defer func() { _ = sealed.Close() }() // read only
	identity, err := age.ParseX25519Identity(j.Key)
	if err != nil {
		return err
	}
	r, err := age.Decrypt(sealed, identity)
	if err != nil {
		return fmt.Errorf("decrypt %s: %w; was key_file changed?", sealed.Name(), err)
	}
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return durable.WriteFile(plain, data, 0o600)
}

// readKey returns the age identity in a file. Without a file it is generated once in the state directory.
func readKey(file, stateDir string) (string, error) {
	path := file
	if path == "" {
		path = filepath.Join(stateDir, "key")
	}
	data, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) && file == "" {
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			return "", err
		}
		return identity.String(), durable.WriteFile(path, []byte(identity.String()+"\n"), 0o600)
	}
	if err != nil {
		return "", err
	}
	identities, err := age.ParseIdentities(bytes.NewReader(data))
	if err != nil {
		return "", fmt.Errorf("%s: %w; `age-keygen` makes such a file", path, err)
	}
	if one, ok := identities[0].(*age.X25519Identity); ok {
		return one.String(), nil
	}
	return "", fmt.Errorf("%s has a %s, but this driver needs an X25519 identity: `age-keygen` makes one",
		path, strings.TrimPrefix(fmt.Sprintf("%T", identities[0]), "*age."))
}
