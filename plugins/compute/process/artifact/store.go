package artifact

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/keyed"
)

// Store stores artifacts by digest. The driver's DESIGN.md describes its directories. Its methods are safe for
// concurrent use. Only one process may open a store at a time.
type Store struct {
	dir     string
	work    keyed.Mutex // one job for each digest at a time
	mu      sync.Mutex
	limits  Limits
	checked map[string]seen // of trees that have changed since they were unpacked
}

// Ref identifies an artifact.
type Ref struct {
	Source   string // used if the artifact is not in the store
	Checksum string // the expected "sha256:…" of the source, or empty
	Digest   string // "sha256:…"
}

var digestRE = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// Open opens the store in dir, or creates it, and removes incomplete files of a crash.
func Open(dir string, limits Limits) (*Store, error) {
	s := &Store{dir: dir, limits: limits, checked: map[string]seen{}}
	if err := durable.RemoveTree(s.path("tmp")); err != nil {
		return nil, durable.Explain(err, dir)
	}
	// Instances may enter the trees, but not list them.
	for folder, mode := range map[string]os.FileMode{".": 0o711, "blobs": 0o700, "trees": 0o711, "tmp": 0o700} {
		if err := os.MkdirAll(s.path(folder), mode); err != nil {
			return nil, durable.Explain(err, dir)
		}
		if err := os.Chmod(s.path(folder), mode); err != nil {
			return nil, durable.Explain(err, dir)
		}
	}
	return s, nil
}

// SetLimits changes the limits for later calls.
func (s *Store) SetLimits(limits Limits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits = limits
}

func (s *Store) currentLimits() Limits {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limits
}

func (s *Store) path(elements ...string) string {
	return filepath.Join(append([]string{s.dir}, elements...)...)
}

func (s *Store) blob(digest string) string {
	return s.path("blobs", strings.TrimPrefix(digest, "sha256:"))
}

// Ingest copies a source into the store and returns its digest. Later changes of the source do not matter then. It also
// checks that the artifact can be unpacked, so that the user sees an error immediately.
func (s *Store) Ingest(ctx context.Context, ref Ref, progress Progress) (digest string, err error) {
	defer func() { err = durable.Explain(err, s.dir) }()
	want := strings.ToLower(ref.Checksum)
	if want != "" && !digestRE.MatchString(want) {
		return "", sdk.InvalidConfig("artifact.checksum",
			"%q is not a valid digest: it needs sha256: and 64 hexadecimal digits", ref.Checksum)
	}
	rule := sdk.SourceRuleOf(ctx)
	// A checksum does not prove access to the artifact, because everyone who can read services sees it.
	if want != "" && exists(s.blob(want)) && (rule.Held || !rule.Public) {
		return want, nil
	}
	from, err := find(ref.Source, want, s.currentLimits(), rule)
	if err != nil {
		return "", err
	}
	if from.isLocal() {
		sum := newSum()
		if err := from.stream(ctx, sum, progress); err != nil {
			return "", err
		}
		if digest := sum.digest(); exists(s.blob(digest)) {
			return digest, checksum(ref.Source, want, digest)
		}
		ctx, _ = sdk.WithWarnings(ctx) // the second read would repeat them
	}
	return s.copyIn(ctx, ref.Source, from, want, progress)
}

// copyIn copies a source into the store. It keeps the copy only if it has the expected digest and can be unpacked.
func (s *Store) copyIn(ctx context.Context, name string, from source, want string, progress Progress) (string, error) {
	tmp, err := os.CreateTemp(s.path("tmp"), "blob-*")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.Remove(tmp.Name()) }() // fails after the rename, as it should
	defer func() { _ = tmp.Close() }()
	sum := newSum()
	if err := from.stream(ctx, io.MultiWriter(tmp, sum), progress); err != nil {
		return "", err
	}
	digest := sum.digest()
	if err := checksum(name, want, digest); err != nil {
		return "", err
	}
	unlock, err := s.work.Lock(ctx, digest)
	if err != nil {
		return "", err
	}
	defer unlock()
	if exists(s.blob(digest)) {
		return digest, nil
	}
	if err := inspect(ctx, tmp, s.currentLimits()); err != nil {
		return "", err
	}
	if err := errors.Join(tmp.Chmod(0o400), tmp.Sync()); err != nil {
		return "", err
	}
	return digest, durable.Rename(tmp.Name(), s.blob(digest))
}

func checksum(source, want, digest string) error {
	if want == "" || want == digest {
		return nil
	}
	return sdk.InvalidConfig("artifact.checksum", "%s has %s, not %s", source, digest, want)
}

// FetchBlob copies the blob of a pinned artifact into the store if it is missing.
func (s *Store) FetchBlob(ctx context.Context, ref Ref, progress Progress) error {
	if exists(s.blob(ref.Digest)) {
		return nil
	}
	if ref.Source == "" {
		return sdk.NotFound("artifact %s is not in the store of this node, and its source is unknown", ref.Digest)
	}
	// The source rule was applied when the artifact was pinned, and only the same content has the digest.
	from, err := find(ref.Source, ref.Digest, s.currentLimits(), sdk.SourceRule{})
	if err != nil {
		return err
	}
	got, err := s.copyIn(ctx, ref.Source, from, "", progress)
	if err != nil {
		return err
	}
	if got != ref.Digest {
		// NotFound, because another node may still have the pinned artifact.
		return sdk.NotFound(
			"%s has changed since it was pinned: it was %s and is %s; apply the service again, or restore the old file",
			ref.Source, ref.Digest, got)
	}
	return nil
}

type sum struct{ hash.Hash }

func newSum() sum { return sum{sha256.New()} }

func (s sum) digest() string { return "sha256:" + hex.EncodeToString(s.Sum(nil)) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func isTyped(err error) bool {
	var typed *sdk.Error
	return errors.As(err, &typed)
}

// CheckDigest validates the format of a digest.
func CheckDigest(digest string) error {
	if digestRE.MatchString(digest) {
		return nil
	}
	if digest == "" {
		return sdk.InvalidConfig("artifact.digest", "the artifact is not pinned: it has no digest")
	}
	return sdk.InvalidConfig("artifact.digest", "%s",
		fmt.Sprintf("%q is not a valid digest: it needs sha256: and 64 hexadecimal digits", digest))
}
