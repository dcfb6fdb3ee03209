package transfer

import (
	"bufio"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// A database changes pages in place. rsync searches for each of them at every offset, which is many times slower than
// reading the file. So the target sends a sum for each block that it has, and the source answers with those that
// differ. Both sides read their files at the same time. If the target knows the layout that its version had on the
// source's btrfs, it sends that instead, and only the changes are read.
const (
	blockSize  = 8 << 10
	windowSize = 32 * blockSize // is read at once, and has one message in each direction
	sumSize    = 16
	// largeFile is the size from which a file goes this way.
	largeFile = 1 << 20
	// flushEvery is the number of answers after which the disk begins to write them.
	flushEvery = 32
)

// blockRequest begins the connection. For each file without a layout, the sums of its windows follow, and then empty
// ones.
type blockRequest struct {
	Key          [16]byte
	Files        []string
	Layouts      map[string]*btrfs.Layout
	WantsLayouts bool
}

// holeSums stands for the sums of a window that is a hole. It is too short to match a block, which a source of any
// release understands.
var holeSums = []byte{0}

// blockAnswer names up to a window of blocks that differ, or ends a file. Their data follows it, because gob would
// allocate and copy that twice.
type blockAnswer struct {
	Runs []blockRun
	End  *fileEnd
}

type blockRun struct {
	At     int64
	Length int
	IsHole bool // so no data follows
}

type fileEnd struct {
	IsMissed    bool // the source could not open it
	Size        int64
	Modified    time.Time
	Mode        fs.FileMode
	User, Group uint32
	Layout      *btrfs.Layout // of exactly what was sent; valid when the last file has ended
}

// summer computes GMACs. With a key that the programs of a volume cannot know, they cannot make two blocks collide. It
// is ten times as fast as SHA-256 on processors without instructions for that.
type summer struct {
	mac    cipher.AEAD
	nonce  [12]byte
	window [windowSize]byte
}

func newSummer(key [16]byte) (*summer, error) {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	mac, err := cipher.NewGCM(block)
	return &summer{mac: mac}, err
}

// next reads a window, which is empty at the end, and returns it with its sums.
func (s *summer) next(r io.Reader) (data, sums []byte, err error) {
	n, err := io.ReadFull(r, s.window[:])
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil, err
	}

	sums = make([]byte, 0, windowSize/blockSize*sumSize)
	for at := 0; at < n; at += blockSize {
		sums = s.mac.Seal(sums, s.nonce[:], nil, s.window[at:min(at+blockSize, n)])
	}
	return s.window[:n], sums, nil
}

// copyBlocks gives existing files the content and the mtime of the source's. It returns those that the source missed.
func (p *puller) copyBlocks(ctx context.Context, files []string) (missed []string, err error) {
	if len(files) == 0 {
		return nil, nil
	}
	group, ctx := errgroup.WithContext(ctx)
	conn, err := p.connect(ctx, []byte{askBlocks})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()

	asked := blockRequest{Files: files, Layouts: p.takeLayouts(files), WantsLayouts: p.isAhead}
	err = LimitSilence(context.WithoutCancel(ctx), conn, func(_ context.Context, conn net.Conn) error {
		group.Go(func() error { return p.sendSums(conn, &asked) })
		group.Go(func() (err error) {
			missed, err = p.receiveFiles(bufio.NewReader(conn), files)
			return err
		})
		return group.Wait()
	})
	if err != nil {
		clear(p.layouts)
	}
	return missed, err
}

// openFile opens a regular file of the target, and follows no link.
func (p *puller) openFile(name string) (f *os.File, err error) {
	err = volumedir.Below(p.target.Name(), name, func(path string) error {
		info, err := os.Lstat(path)
		if err != nil || !info.Mode().IsRegular() {
			return errors.Join(err, fmt.Errorf("%s is not a regular file", name))
		}
		f, err = os.OpenFile(path, os.O_RDWR, 0)
		return err
	})
	return f, err
}

func (p *puller) sendSums(conn io.Writer, asked *blockRequest) error {
	_, _ = rand.Read(asked.Key[:]) // it never fails
	s, err := newSummer(asked.Key)
	if err != nil {
		return err
	}

	buffer := bufio.NewWriter(conn)
	out := gob.NewEncoder(buffer)
	if err := out.Encode(asked); err != nil {
		return err
	}
	for _, name := range asked.Files {
		if asked.Layouts[name] != nil {
			continue
		}
		if err := p.sendFileSums(out, s, name); err != nil {
			return err
		}
	}
	return buffer.Flush()
}

func (p *puller) sendFileSums(out *gob.Encoder, s *summer, name string) error {
	f, err := p.openFile(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	info, err := f.Stat()
	if err != nil {
		return err
	}

	size, holes := info.Size(), holeFinder{file: f} // the answers may make it longer
	for at := int64(0); at < size; at += windowSize {
		sums := holeSums
		if !holes.hasWindow(at) {
			_, sums, err = s.next(io.NewSectionReader(f, at, size-at))
			if err != nil {
				return err
			}
		}
		if err := out.Encode(sums); err != nil || len(sums) == 0 {
			return err
		}
	}
	return out.Encode([]byte{})
}

var errMissed = errors.New("the source cannot open the file")

func (p *puller) receiveFiles(conn *bufio.Reader, files []string) (missed []string, err error) {
	in := &answerReader{Decoder: gob.NewDecoder(conn), data: conn}
	room := p.roomForExtents()
	for _, name := range files {
		end, err := p.receiveBlocks(in, name)
		switch {
		case err != nil:
			return nil, fmt.Errorf("receive %s: %w", name, err)
		case end.IsMissed:
			missed = append(missed, name)
		case end.Layout != nil && len(end.Layout.Extents) <= room:
			room -= len(end.Layout.Extents) + extentsPerFile
			p.keepLayout(name, end.Layout)
		}
	}
	return missed, nil
}

func (p *puller) receiveBlocks(in *answerReader, name string) (_ *fileEnd, err error) {
	f, err := p.openFile(name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	for count := 1; ; count++ {
		var a blockAnswer
		if err := in.Decode(&a); err != nil {
			return nil, err
		}
		for _, run := range a.Runs {
			if err := in.copyRun(f, run); err != nil {
				return nil, err
			}
		}

		// The disk begins while the rest comes. Pull syncs in the end.
		if a.End != nil || count%flushEvery == 0 {
			_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
		}
		if a.End != nil {
			return a.End, a.End.apply(f)
		}
	}
}

func (e *fileEnd) apply(f *os.File) error {
	if e.IsMissed {
		return nil
	}
	if err := f.Truncate(e.Size); err != nil {
		return err
	}

	// A copy ahead must be usable if its source is lost. The last pass sets all metadata, and reports failures.
	_ = f.Chown(int(e.User), int(e.Group))
	_ = f.Chmod(e.Mode.Perm())
	return os.Chtimes(fmt.Sprint("/proc/self/fd/", f.Fd()), time.Time{}, e.Modified) // its path may be too long
}

// answerReader reads the answers of a blockSender.
type answerReader struct {
	*gob.Decoder
	data   *bufio.Reader // gob does not read ahead from it
	window [windowSize]byte
}

func (r *answerReader) copyRun(f *os.File, run blockRun) error {
	if run.Length <= 0 || run.Length > windowSize {
		return fmt.Errorf("the source announces %d bytes at once", run.Length)
	}

	data := r.window[:run.Length]
	if run.IsHole {
		const punch = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
		if unix.Fallocate(int(f.Fd()), punch, run.At, int64(run.Length)) == nil {
			return nil
		}
		clear(data)
	} else if _, err := io.ReadFull(r.data, data); err != nil {
		return err
	}

	_, err := f.WriteAt(data, run.At)
	return err
}
