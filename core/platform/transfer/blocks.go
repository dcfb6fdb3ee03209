package transfer

import (
	"bufio"
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// A database changes pages in place. rsync searches for each of them at every offset, which is many times slower than
// reading the file. So the target sends a sum for each block that it has, and the source answers with those that
// differ. Both sides read their files at the same time.
const (
	blockSize  = 8 << 10
	windowSize = 32 * blockSize // is read at once, and has one message in each direction
	sumSize    = 16
	// largeFile is the size from which a file that the target has already goes this way.
	largeFile = 1 << 20
)

// blockRequest begins the connection. For each file, the sums of its windows follow, and then empty ones.
type blockRequest struct {
	Key   [16]byte
	Files []string
}

// blockAnswer has the blocks of a window that differ, or ends a file.
type blockAnswer struct {
	Runs []blockRun
	End  *fileEnd
}

type blockRun struct {
	At     int64
	Data   []byte
	IsHole bool // of one block, instead of Data
}

type fileEnd struct {
	IsMissed bool // the source could not open it
	Size     int64
	Modified time.Time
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

	err = LimitSilence(context.WithoutCancel(ctx), conn, func(_ context.Context, conn net.Conn) error {
		group.Go(func() error { return p.sendSums(conn, files) })
		group.Go(func() error {
			in := gob.NewDecoder(conn)
			for _, name := range files {
				if err := p.receiveBlocks(in, name); errors.Is(err, errMissed) {
					missed = append(missed, name)
				} else if err != nil {
					return fmt.Errorf("receive %s: %w", name, err)
				}
			}
			return nil
		})
		return group.Wait()
	})
	return missed, err
}

// openFile opens a regular file of the target, and follows no link.
func (p *puller) openFile(name string) (*os.File, error) {
	path, err := volumedir.Below(p.target.Name(), name)
	if err != nil {
		return nil, err
	}
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, fmt.Errorf("%s is not a regular file", name))
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

func (p *puller) sendSums(conn io.Writer, files []string) error {
	asked := blockRequest{Files: files}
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
	for _, name := range files {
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

	for content := io.LimitReader(f, info.Size()); ; { // the answers may make it longer
		_, sums, err := s.next(content)
		if err != nil {
			return err
		}
		if err := out.Encode(sums); err != nil || len(sums) == 0 {
			return err
		}
	}
}

var errMissed = errors.New("the source cannot open the file")

func (p *puller) receiveBlocks(in *gob.Decoder, name string) (err error) {
	f, err := p.openFile(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	var a blockAnswer
	for a.End == nil {
		a = blockAnswer{}
		if err := in.Decode(&a); err != nil {
			return err
		}
		for _, run := range a.Runs {
			if err := run.write(f); err != nil {
				return err
			}
		}
	}

	if a.End.IsMissed {
		return errMissed
	}
	if err := f.Truncate(a.End.Size); err != nil {
		return err
	}

	// The disk begins while the next file comes. Pull syncs in the end.
	_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	return os.Chtimes(f.Name(), time.Time{}, a.End.Modified)
}

var zeroBlock [blockSize]byte

func (r blockRun) write(f *os.File) error {
	if r.IsHole {
		if unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, r.At, blockSize) == nil {
			return nil
		}
		r.Data = zeroBlock[:]
	}
	_, err := f.WriteAt(r.Data, r.At)
	return err
}

// blockSender is the source's side.
type blockSender struct {
	*summer
	root *os.Root
	in   *gob.Decoder
	out  *gob.Encoder
}

func serveBlocks(conn net.Conn, dir string) (err error) {
	s := blockSender{in: gob.NewDecoder(conn), out: gob.NewEncoder(conn)}
	var asked blockRequest
	if err := s.in.Decode(&asked); err != nil {
		return err
	}
	s.summer, err = newSummer(asked.Key)
	if err != nil {
		return err
	}

	s.root, err = os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = s.root.Close() }() // only read
	for _, name := range asked.Files {
		if err := s.sendFile(name); err != nil {
			return fmt.Errorf("send %s: %w", name, err)
		}
	}
	return nil
}

func (s *blockSender) sendFile(name string) error {
	end := fileEnd{IsMissed: true}
	f, err := s.root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err == nil {
		defer func() { _ = f.Close() }() // only read
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			end = fileEnd{Size: info.Size(), Modified: info.ModTime()}
		}
	}

	hasHoles := !isDense(s.root, name)
	for at, hasSums := int64(0), true; hasSums || at < end.Size; at += windowSize {
		var theirs []byte
		if hasSums {
			if err := s.in.Decode(&theirs); err != nil {
				return err
			}
			hasSums = len(theirs) > 0
		}

		data, ours, err := s.next(io.NewSectionReader(f, at, max(0, end.Size-at)))
		if err != nil {
			return err
		}
		if runs := findRuns(at, data, ours, theirs, hasHoles); runs != nil {
			if err := s.out.Encode(blockAnswer{Runs: runs}); err != nil {
				return err
			}
		}
	}
	return s.out.Encode(blockAnswer{End: &end})
}

// findRuns returns the blocks of the window at an offset whose sums differ.
func findRuns(at int64, data, ours, theirs []byte, hasHoles bool) (runs []blockRun) {
	for begin := 0; begin < len(data); begin += blockSize {
		block, sum := data[begin:min(begin+blockSize, len(data))], begin/blockSize*sumSize
		offset, last := at+int64(begin), len(runs)-1

		switch {
		case sum < len(theirs) && bytes.HasPrefix(theirs[sum:], ours[sum:sum+sumSize]):
		case hasHoles && bytes.HasPrefix(zeroBlock[:], block):
			if sum < len(theirs) { // after its end, the target gets a hole by itself
				runs = append(runs, blockRun{At: offset, IsHole: true})
			}
		case last >= 0 && runs[last].At+int64(len(runs[last].Data)) == offset:
			runs[last].Data = data[runs[last].At-at : begin+len(block)]
		default:
			runs = append(runs, blockRun{At: offset, Data: block})
		}
	}
	return runs
}
