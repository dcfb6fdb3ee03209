package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/restic/chunker"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

const (
	// polynomial decides where pieces end. It is fixed, so that all clients cut the same content in the same way.
	polynomial = chunker.Pol(0x3DA3358B4DC173)

	// A change costs the piece that has it, so pieces are small.
	smallestPiece, largestPiece = 256 << 10, 2 << 20
	averageBits                 = 18

	// batchBytes is how much the client reads before it asks which pieces are missing.
	batchBytes = 16 << 20
	tarBlock   = 512
)

// sender sends the pieces that the leader lacks, and counts their bytes.
type sender struct {
	api         *client.Client
	service     string
	sent, total atomic.Int64

	list    []byte // the digests so far, one on each line
	batch   map[core.Digest][]byte
	waiting int // bytes in batch
}

// sendSource returns the digest of the list of pieces.
func (s *sender) sendSource(ctx context.Context, source *localSource) (core.Digest, error) {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	defer func() { _ = r.Close() }() // ends the writer
	group.Go(func() { w.CloseWithError(source.write(ctx, w)) })

	cut := cutStream
	if source.image != "" {
		cut = cutArchive
	}
	s.list, s.batch = []byte("\n"), map[core.Digest][]byte{} // a request needs a body, also for an empty file
	if err := cut(r, func(piece []byte) error { return s.add(ctx, piece) }); err != nil {
		return "", err
	}

	list := core.DigestBytes(s.list)
	s.batch[list] = s.list
	s.total.Add(int64(len(s.list)))
	return list, s.flush(ctx)
}

func (s *sender) add(ctx context.Context, piece []byte) error {
	if len(piece) == 0 {
		return nil
	}

	digest := core.DigestBytes(piece)
	s.list, s.batch[digest], s.waiting = fmt.Appendln(s.list, digest), piece, s.waiting+len(piece)
	s.total.Add(int64(len(piece)))
	if s.waiting < batchBytes {
		return nil
	}
	return s.flush(ctx)
}

func (s *sender) flush(ctx context.Context) error {
	var digests []core.Digest
	for digest := range s.batch {
		digests = append(digests, digest)
	}
	missing, err := s.api.MissingPieces(ctx, s.service, digests)
	if err != nil {
		return err
	}

	for _, digest := range missing {
		s.sent.Add(int64(len(s.batch[digest])))
		if err := s.api.UploadPiece(ctx, s.service, digest, s.batch[digest]); err != nil {
			return err
		}
	}
	clear(s.batch)
	s.waiting = 0
	return nil
}

// cutStream cuts where the content says so, so that an insertion changes only one piece.
func cutStream(content io.Reader, use func(piece []byte) error) error {
	pieces := chunker.New(content, polynomial,
		chunker.WithBoundaries(smallestPiece, largestPiece), chunker.WithAverageBits(averageBits))
	for {
		piece, err := pieces.Next(nil)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := use(piece.Data); err != nil {
			return err
		}
	}
}

// cutArchive cuts each large file of a tar archive by itself. The names and times beside the layers of an image change
// with each build, and must not cost a part of those layers.
func cutArchive(archive io.Reader, use func(piece []byte) error) error {
	var small []byte
	for {
		header, err := io.ReadAll(io.LimitReader(archive, tarBlock))
		if err != nil {
			return err
		}
		small = append(small, header...)

		size, isEntry := entrySize(header)
		content := io.LimitReader(archive, size)
		if isEntry && size+int64(len(small)) < smallestPiece {
			data, err := io.ReadAll(content)
			if err != nil {
				return err
			}
			small = append(small, data...)
			continue
		}

		if err := use(slices.Clip(small)); err != nil {
			return err
		}
		small = nil
		if !isEntry {
			return cutStream(archive, use)
		}
		if err := cutStream(content, use); err != nil {
			return err
		}
	}
}

// entrySize returns how many bytes follow the header of an entry.
func entrySize(header []byte) (size int64, isEntry bool) {
	if len(header) < tarBlock {
		return 0, false
	}
	size, err := strconv.ParseInt(strings.Trim(string(header[124:136]), " \x00"), 8, 64)
	return (size + tarBlock - 1) / tarBlock * tarBlock, err == nil && size >= 0
}
