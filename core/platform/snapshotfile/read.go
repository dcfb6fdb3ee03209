package snapshotfile

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

const (
	maxManifest = 16 << 20 // bytes
	maxNote     = 64 << 10 // bytes
	maxWindow   = 64 << 20 // maximum window in bytes, whatever the file requests
)

// Reader reads a snapshot file sequentially.
type Reader struct {
	Manifest core.Manifest
	SignedBy []string // names of the trusted keys that have signed the manifest and the head

	archive io.ReadCloser
	tar     *tar.Reader
	next    int // next index in Manifest.Artifacts; -1: the state
	part    *partReader
}

// Open reads the manifest and checks its signatures. If trust has keys, at least one of them must have signed,
// otherwise the error is CodeDenied. If it has none, the origin of the file is not checked. CodeCorrupt: the file is
// not a snapshot, or it is damaged. CodeUnsupported: it is from a newer version of instar. Close the reader.
func Open(r io.Reader, trust audit.Trust) (*Reader, error) {
	file := bufio.NewReader(r)
	s := &Reader{archive: io.NopCloser(file), next: -1}
	start, err := file.Peek(len(manifestName))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, damaged(err)
	}
	isCompressed := string(start) != manifestName
	if IsEncrypted(file) {
		return nil, core.Errorf(core.CodeInvalid, "%w, and instard has no recovery key", ErrEncrypted).
			WithHint("give a local copy to `instar snapshot verify` or `restore` with -recovery-key FILE, or decrypt it: " +
				"age -d -i FILE")
	}
	if isCompressed { // the file in a backup is not compressed
		decoder, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, fmt.Errorf("snapshot: %w", err)
		}
		s.archive = decoder.IOReadCloser()
	}
	s.tar = tar.NewReader(s.archive)
	if err := s.begin(trust); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// ReadState passes the state of a snapshot file to use. It checks neither who has signed the file, nor its other parts.
func ReadState(file io.Reader, use func(state io.Reader) error) error {
	r, err := Open(file, audit.Trust{})
	if err != nil {
		return err
	}
	defer r.Close()

	state, err := r.State()
	if err != nil {
		return err
	}
	return use(state)
}

// CheckDamage returns CodeCorrupt if the store was damaged when the snapshot was made.
func CheckDamage(m *core.Manifest) error {
	if m.Damage.Text == "" {
		return nil
	}
	return core.Errorf(core.CodeCorrupt, "the snapshot is saved, but of a damaged store: %s", m.Damage.Text).
		WithHint("keep the older snapshots. Run `instar snapshot repair` on node %s, and save a new one", m.Node)
}

// Close frees the resources of the Reader. It does not close the file.
func (s *Reader) Close() { _ = s.archive.Close() }

func (s *Reader) begin(trust audit.Trust) error {
	text, err := s.small(manifestName, maxManifest)
	if err != nil {
		return err
	}
	signature, err := s.small(signatureName, maxNote)
	if err != nil {
		return err
	}
	head, err := s.small(headName, maxNote)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &s.Manifest); err != nil {
		return core.Errorf(core.CodeCorrupt, "the snapshot's manifest does not decode: %w", err)
	}
	if s.Manifest.Format != core.Format {
		return core.Errorf(core.CodeUnsupported, "the snapshot has format %d, this instar reads format %d",
			s.Manifest.Format, core.Format).
			WithHint("use the version of instar that made it (%s), or a newer one", s.Manifest.Version)
	}
	return s.authenticate(text, string(signature), string(head), trust)
}

func (s *Reader) authenticate(text []byte, signature, head string, trust audit.Trust) error {
	if body, _, _ := strings.Cut(signature, "\n\n"); strings.TrimSuffix(body, "\n")+"\n" != signedText(text) {
		return core.Errorf(core.CodeCorrupt, "the snapshot's manifest is not the one that was signed")
	}
	signed, err := audit.OpenCheckpoint(head, trust)
	if err != nil {
		return err
	}
	if signed.Head != s.Manifest.Head {
		return core.Errorf(core.CodeCorrupt, "the snapshot's tree head is not that of its manifest")
	}
	if len(trust.Keys) == 0 {
		return nil
	}
	opened, err := note.Open([]byte(signature), note.VerifierList(trust.Keys...))
	if err != nil {
		return core.Errorf(core.CodeDenied, "the snapshot's manifest is signed by no key that is trusted: %w", err)
	}
	for _, sig := range opened.Sigs {
		s.SignedBy = append(s.SignedBy, sig.Name)
	}
	return nil
}

// State returns a reader of the state, in the form that the store restores. Read it to the end: an error instead of
// io.EOF means that the state does not match the manifest.
func (s *Reader) State() (io.Reader, error) {
	if s.next != -1 || s.part != nil {
		return nil, errors.New("snapshot: the state has been read")
	}
	return s.open(stateName, s.Manifest.State)
}

// Artifact moves to the next artifact, in the order of the manifest. After the last one it returns io.EOF, which also
// means that the file is complete. It skips and checks the rest of the previous part.
func (s *Reader) Artifact() (core.SnapshotArtifact, io.Reader, error) {
	if s.next == -1 && s.part == nil {
		if _, err := s.State(); err != nil {
			return core.SnapshotArtifact{}, nil, err
		}
	}
	if _, err := io.Copy(io.Discard, s.part); err != nil {
		return core.SnapshotArtifact{}, nil, err
	}
	s.next++
	if s.next >= len(s.Manifest.Artifacts) {
		return core.SnapshotArtifact{}, nil, s.finish()
	}
	a := s.Manifest.Artifacts[s.next]
	r, err := s.open(artifactName(a.Driver, a.Digest), a.Part)
	return a, r, err
}

// Verify reads the rest of the file and checks every part against the manifest.
func (s *Reader) Verify() error {
	for {
		_, _, err := s.Artifact()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (s *Reader) finish() error {
	_, err := s.tar.Next()
	switch {
	case err == nil:
		return core.Errorf(core.CodeCorrupt, "the snapshot has parts that its manifest does not know")
	case !errors.Is(err, io.EOF):
		return damaged(err)
	}
	if _, err := io.Copy(io.Discard, s.archive); err != nil { // the checksum is at the end
		return damaged(err)
	}
	return io.EOF
}

// small reads the next part, which must have the given name and fit into memory.
func (s *Reader) small(name string, limit int64) ([]byte, error) {
	header, err := s.tar.Next()
	if err != nil {
		return nil, damaged(err)
	}
	if header.Name != name || header.Size > limit {
		return nil, core.Errorf(core.CodeCorrupt, "this is not a snapshot of instar: %q where %q should be",
			header.Name, name)
	}
	data, err := io.ReadAll(io.LimitReader(s.tar, limit))
	if err != nil {
		return nil, damaged(err)
	}
	return data, nil
}

func (s *Reader) open(name string, part core.Part) (io.Reader, error) {
	header, err := s.tar.Next()
	if err != nil {
		return nil, damaged(err)
	}
	if header.Name != name || header.Size != part.Bytes {
		return nil, core.Errorf(core.CodeCorrupt, "the snapshot has %q of %d bytes where its manifest has %q of %d",
			header.Name, header.Size, name, part.Bytes)
	}
	s.part = &partReader{r: s.tar, name: name, want: part.Digest, sum: sha256.New()}
	return s.part, nil
}

// partReader checks the digest of a part at its end.
type partReader struct {
	r    io.Reader
	name string
	want core.Digest
	sum  hash.Hash
}

func (p *partReader) Read(data []byte) (int, error) {
	n, err := p.r.Read(data)
	p.sum.Write(data[:n])
	switch {
	case errors.Is(err, io.EOF):
		if got := core.Digest("sha256:" + hex.EncodeToString(p.sum.Sum(nil))); got != p.want {
			return n, core.Errorf(core.CodeCorrupt, "the snapshot is damaged: %s has the digest %s, the manifest says %s",
				p.name, got, p.want)
		}
	case err != nil:
		return n, damaged(err)
	}
	return n, err
}

func damaged(err error) error {
	if _, said := core.AsError(err); said {
		return err // a read error does not mean that the snapshot is damaged
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return core.Errorf(core.CodeCorrupt, "the snapshot is cut off")
	}
	return core.Errorf(core.CodeCorrupt, "the snapshot is damaged, or the file is not a snapshot: %w", err)
}
