// Package restickeys makes repositories whose keys are cheap to open. Each call of restic spends half a second on its
// password, which would be most of the work of a test, and no flag changes that.
package restickeys

import (
	"bufio"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/crypto/poly1305" //nolint:staticcheck // restic's format needs it
	"golang.org/x/crypto/scrypt"
)

// resticScript is first in the PATH of the nodes. It leaves everything to restic but the writing of a key file.
const resticScript = `#!/bin/sh
PATH=${PATH#*:}
case "$*" in
*"key add"*) cat >"$0.in"; read -r added <"$0.out"; [ "$added" = true ] ;;
*) exec restic "$@" ;;
esac
`

// key has 32 bytes for AES, and twice 16 for Poly1305-AES.
type key [64]byte

func (k *key) seal(text []byte) []byte {
	nonce, sealed := []byte(rand.Text()[:aes.BlockSize]), make([]byte, len(text))
	block, _ := aes.NewCipher(k[:32]) // the size is valid
	cipher.NewCTR(block, nonce).XORKeyStream(sealed, text)

	var once [32]byte
	var tag [16]byte
	copy(once[:], k[48:])
	block, _ = aes.NewCipher(k[32:48])
	block.Encrypt(once[16:], nonce)
	poly1305.Sum(&tag, sealed, &once)
	return slices.Concat(nonce, sealed, tag[:])
}

// Store is a repository in a directory.
type Store struct {
	dir, script string
	master      key
	pipes       [2]*os.File
}

// Create makes an empty repository. Until Close, the keys that a node adds are cheap, too, if the directory programs is
// the first in its PATH.
func Create(dir, password, programs string) (*Store, error) {
	s := &Store{dir: dir, script: filepath.Join(programs, "restic")}
	_, _ = rand.Read(s.master[:]) // it never fails
	for _, name := range []string{"keys", "data", "index", "locks", "snapshots"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o700); err != nil {
			return nil, err
		}
	}

	config := fmt.Appendf(nil, `{"version":2,"id":"%064x","chunker_polynomial":"3da3358b4dc173"}`, 1)
	return s, errors.Join(s.addKey(password), os.WriteFile(filepath.Join(dir, "config"), s.master.seal(config), 0o600),
		os.MkdirAll(programs, 0o700), s.serveKeys())
}

func (s *Store) addKey(password string) error {
	var master struct {
		Encrypt []byte
		MAC     struct{ K, R []byte }
	}
	master.Encrypt, master.MAC.K, master.MAC.R = s.master[:32], s.master[32:48], s.master[48:]
	plain, _ := json.Marshal(master) // it has only bytes

	file := struct {
		KDF        string
		N, R, P    int
		Salt, Data []byte
	}{KDF: "scrypt", N: 2, R: 1, P: 1, Salt: make([]byte, 64)}
	derived, err := scrypt.Key([]byte(password), file.Salt, file.N, file.R, file.P, len(key{}))
	if err != nil {
		return err
	}
	file.Data = (*key)(derived).seal(plain)

	text, _ := json.Marshal(file)
	return os.WriteFile(fmt.Sprintf("%s/keys/%x", s.dir, sha256.Sum256(text)), text, 0o600)
}

// serveKeys answers resticScript through two named pipes, until the store is closed.
func (s *Store) serveKeys() error {
	for i, path := range []string{s.script + ".in", s.script + ".out"} {
		if err := syscall.Mkfifo(path, 0o600); err != nil {
			return err
		}
		pipe, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		s.pipes[i] = pipe
	}

	go func() {
		for lines := bufio.NewScanner(s.pipes[0]); lines.Scan(); {
			fmt.Fprintln(s.pipes[1], s.addKey(lines.Text()) == nil)
		}
	}()
	return os.WriteFile(s.script, []byte(resticScript), 0o700)
}

// Close leaves the repository to restic alone.
func (s *Store) Close() error {
	return errors.Join(os.Remove(s.script), s.pipes[0].Close(), s.pipes[1].Close())
}
