package uploads

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
)

// Dir returns the directory below which Join writes its files.
func (s *Store) Dir() string { return s.dir }

// Join writes the file of an upload with its signatures, calls use with its path, and removes it. CodeNotFound: a piece
// is missing or was damaged, and the client must send it again.
func (s *Store) Join(ctx context.Context, service string, upload *core.Upload, use func(path string) error) error {
	var list bytes.Buffer
	if err := s.read(service, upload.List, &list); err != nil {
		return err
	}
	return s.withFile(upload, func(file *os.File) error { return s.concatenate(ctx, service, list.String(), file) }, use)
}

// Receive is Join for an upload that the leader has joined, and sends whole.
func (s *Store) Receive(upload *core.Upload, content io.Reader, use func(path string) error) error {
	return s.withFile(upload, func(file *os.File) error {
		for size := int64(0); ; {
			if err := scanner.CheckRoom(s.dir); err != nil {
				return diskError(err)
			}

			n, err := io.CopyN(file, content, core.MaxPieceBytes)
			size += n
			switch {
			case size > s.limit:
				return core.Errorf(core.CodeTooLarge, "the upload exceeds this node's max_upload_bytes of %d", s.limit).
					WithHint("%s", s.hintLimit())
			case errors.Is(err, io.EOF):
				return nil
			case err != nil:
				return err
			}
		}
	}, use)
}

// withFile calls use with a temporary file that fill has written, and that has the upload's name and signatures.
func (s *Store) withFile(upload *core.Upload, fill func(*os.File) error, use func(path string) error) error {
	if err := upload.Check(); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(s.dir, joinedDir), 0o700); err != nil {
		return diskError(err)
	}
	dir, err := os.MkdirTemp(filepath.Join(s.dir, joinedDir), "")
	if err != nil {
		return diskError(err)
	}
	defer func() { _ = os.RemoveAll(dir) }() // otherwise the next Open removes it
	path := filepath.Join(dir, upload.Name)
	for suffix, data := range map[string][]byte{".sig": upload.Signature, ".sigstore.json": upload.Bundle} {
		if err := os.WriteFile(path+suffix, data, 0o600); err != nil { // an empty file is no signature
			return diskError(err)
		}
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return diskError(err)
	}
	if err := errors.Join(fill(file), file.Close()); err != nil {
		return err
	}
	return use(path)
}

func (s *Store) concatenate(ctx context.Context, service, list string, file *os.File) error {
	var size int64
	var data bytes.Buffer
	for piece := range strings.FieldsSeq(list) {
		if err := errors.Join(ctx.Err(), s.read(service, core.Digest(piece), &data)); err != nil {
			return err
		}
		size += int64(data.Len())
		if size > s.limit { // a list may repeat a piece
			s.mu.Lock()
			_ = s.discard(service) // otherwise the pieces expire
			s.mu.Unlock()
			return core.Errorf(core.CodeTooLarge, "the upload exceeds the leader's limit of %d bytes", s.limit).
				WithHint("%s", s.hintLimit())
		}
		if err := scanner.CheckRoom(s.dir); err != nil {
			return diskError(err)
		}
		if _, err := data.WriteTo(file); err != nil {
			return diskError(err)
		}
	}
	return nil
}

// read reads a piece into an empty buffer, and verifies it.
func (s *Store) read(service string, piece core.Digest, into *bytes.Buffer) error {
	path, err := s.path(service, piece)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err == nil {
		_, err = into.ReadFrom(file)
		err = errors.Join(err, file.Close())
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return diskError(err)
	case core.DigestBytes(into.Bytes()) == piece:
		return nil
	default:
		// A power cut damages many pieces at once, and the client repeats an upload only a few times.
		s.mu.Lock()
		defer s.mu.Unlock()
		if err := s.discard(service); err != nil {
			return err
		}
	}
	return core.Errorf(core.CodeNotFound, "the upload is incomplete: the leader lacks piece %s", piece).
		WithHint("repeat the command: it sends what is missing")
}
