package secretkeys

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/secretsource"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/sdk/textfile"
)

// Flag is the flag -recovery-key, which a Snapshot reads.
func Flag() cli.Flag {
	return &cli.StringFlag{Name: "recovery-key", Usage: "the `FILE` with the recovery key; it is not sent to the cluster"}
}

// Snapshot is the snapshot that a command names. It asks for the recovery key when it needs it, and only once.
type Snapshot struct {
	Path      string // a local file, or a URL that the node reads
	Encrypted bool   // set by Read

	u   *ui.UI
	c   *cli.Context
	key []age.Identity
}

// NewSnapshot does not read the file yet.
func NewSnapshot(u *ui.UI, c *cli.Context, path string) *Snapshot {
	return &Snapshot{Path: path, u: u, c: c}
}

// InBucket reports whether the node reads the file.
func (s *Snapshot) InBucket() bool { return strings.Contains(s.Path, "://") }

// Read calls use with the content of a local file, which it decrypts if necessary.
func (s *Snapshot) Read(use func(io.Reader) error) error {
	file, err := os.Open(s.Path)
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = file.Close() }() // only read
	content := bufio.NewReader(file)
	s.Encrypted = snapshotfile.IsEncrypted(content)
	if !s.Encrypted {
		return use(content)
	}
	err = s.loadKey("The snapshot is encrypted. Recovery key: ",
		ui.Usage("%s is encrypted", s.Path).WithHint("give -recovery-key FILE"))
	if err != nil {
		return err
	}
	plain, err := snapshotfile.Decrypt(content, s.key)
	if err != nil {
		return err
	}
	return use(plain)
}

// loadKey reads the recovery key from the file of the flag, or asks for it. It returns refusal if it can do neither.
func (s *Snapshot) loadKey(question string, refusal error) (err error) {
	var text []byte
	switch terminal, isFile := s.u.In.(*os.File); {
	case s.key != nil:
		return nil
	case s.c.String("recovery-key") != "":
		text, err = textfile.Read(s.c.String("recovery-key"))
	case isFile && s.u.CanPrompt:
		text, err = ui.ReadHidden(terminal, s.u.Out, question)
	default:
		return refusal
	}
	if err != nil {
		return fmt.Errorf("-recovery-key: %w", err)
	}
	s.key, err = secretsource.ParseIdentities(text)
	if err != nil {
		return ui.Usage("this is not a recovery key: %v", err)
	}
	return nil
}
