package transfer

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/btrfs"
)

// answerEvery is how much is compared at most without an answer, so that a huge hole does not look like a hang.
const answerEvery = 1024 * windowSize

// blockSender is the source's side of copyBlocks.
type blockSender struct {
	*summer
	asked blockRequest
	root  *os.Root
	conn  io.Writer
	in    *gob.Decoder
	out   *gob.Encoder

	hasHoles bool // the current file

	// for the next answer:
	runs   []blockRun
	data   []byte
	queued int // the length of the runs
}

func serveBlocks(conn net.Conn, dir string) (err error) {
	s := blockSender{conn: conn, in: gob.NewDecoder(conn), out: gob.NewEncoder(conn)}
	if err := s.in.Decode(&s.asked); err != nil {
		return err
	}
	s.summer, err = newSummer(s.asked.Key)
	if err != nil {
		return err
	}

	s.root, err = os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = s.root.Close() }() // only read

	hasLayouts := false
	for i, name := range s.asked.Files {
		end, err := s.sendFile(name)
		if err != nil {
			return fmt.Errorf("send %s: %w", name, err)
		}

		hasLayouts = hasLayouts || end.Layout != nil
		if hasLayouts && i == len(s.asked.Files)-1 {
			if err := s.sync(); err != nil {
				return err
			}
		}
		if err := s.out.Encode(blockAnswer{End: &end}); err != nil {
			return err
		}
	}
	return nil
}

// sync makes the layouts outlast a crash.
func (s *blockSender) sync() error {
	dir, err := s.root.Open(".")
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

func (s *blockSender) sendFile(name string) (fileEnd, error) {
	end := fileEnd{IsMissed: true}
	f, err := s.root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err == nil {
		defer func() { _ = f.Close() }() // only read
		end = describeFile(f)
	}
	s.hasHoles = !isDense(s.root, name)

	content := f
	if s.asked.WantsLayouts && !end.IsMissed {
		if clone, layout, err := btrfs.CloneFile(f, end.Size, s.root.Name()); err == nil { // else the next pass compares
			defer func() { _ = clone.Close() }() // temporary
			content, end.Size, end.Layout = clone, layout.Size, layout
		}
	}

	if earlier := s.asked.Layouts[name]; earlier != nil {
		return end, s.sendChanged(content, end, earlier)
	}
	return end, s.sendDifferent(content, end.Size)
}

func describeFile(f *os.File) fileEnd {
	var stat unix.Stat_t
	if unix.Fstat(int(f.Fd()), &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return fileEnd{IsMissed: true}
	}
	return fileEnd{
		Size: stat.Size, Modified: time.Unix(stat.Mtim.Unix()), Mode: os.FileMode(stat.Mode), User: stat.Uid, Group: stat.Gid,
	}
}

// sendDifferent sends the blocks whose sums differ from the target's.
func (s *blockSender) sendDifferent(f *os.File, size int64) error {
	holes := holeFinder{file: f}
	for at, hasSums := int64(0), true; hasSums || at < size; at += windowSize {
		var theirs []byte
		if hasSums {
			if err := s.in.Decode(&theirs); err != nil {
				return err
			}
			hasSums = len(theirs) > 0
		}

		if at > 0 && at%answerEvery == 0 {
			if err := s.flush(); err != nil {
				return err
			}
		}
		if isEmptyThere := len(theirs) < sumSize; isEmptyThere && s.hasHoles && holes.hasWindow(at) {
			continue
		}

		data, ours, err := s.next(io.NewSectionReader(f, at, max(0, size-at)))
		if err != nil {
			return err
		}
		if err := s.addDifferent(at, data, ours, theirs); err != nil {
			return err
		}
	}
	return s.flush()
}

// addDifferent queues the blocks of the window at an offset whose sums differ.
func (s *blockSender) addDifferent(at int64, data, ours, theirs []byte) error {
	for begin := 0; begin < len(data); begin += blockSize {
		sum := begin / blockSize * sumSize
		isNew := sum+sumSize > len(theirs)
		if !isNew && bytes.HasPrefix(theirs[sum:], ours[sum:sum+sumSize]) {
			continue
		}
		if err := s.add(at+int64(begin), data[begin:min(begin+blockSize, len(data))], isNew); err != nil {
			return err
		}
	}
	return nil
}

// sendChanged sends the ranges that were written since an earlier layout. The list of changed files has synced the file
// system, and a later write puts the file into the next list.
func (s *blockSender) sendChanged(f *os.File, end fileEnd, earlier *btrfs.Layout) error {
	layout := end.Layout
	if layout == nil && !end.IsMissed {
		layout, _ = btrfs.ReadLayout(f)
	}
	if layout == nil { // of no file system, so all has changed
		layout = &btrfs.Layout{Size: end.Size}
	}

	for begin, limit := range layout.Changes(earlier) {
		for at := begin; at < limit; at += blockSize {
			n, err := f.ReadAt(s.window[:min(blockSize, limit-at)], at)
			if errors.Is(err, io.EOF) { // a program has truncated it
				return s.flush()
			}
			if err != nil {
				return err
			}
			if err := s.add(at, s.window[:n], at >= earlier.Size); err != nil {
				return err
			}
		}
	}
	return s.flush()
}

var zeroBlock [blockSize]byte

// add queues a block. isNew: the target's file ends before it, or has a hole there.
func (s *blockSender) add(at int64, block []byte, isNew bool) error {
	isHole := s.hasHoles && bytes.HasPrefix(zeroBlock[:], block)
	if isHole && isNew { // the target gets a hole by itself
		return nil
	}
	if s.queued+len(block) > windowSize {
		if err := s.flush(); err != nil {
			return err
		}
	}

	s.queued += len(block)
	if !isHole {
		s.data = append(s.data, block...)
	}
	if len(s.runs) > 0 {
		if last := &s.runs[len(s.runs)-1]; last.At+int64(last.Length) == at && last.IsHole == isHole {
			last.Length += len(block)
			return nil
		}
	}
	s.runs = append(s.runs, blockRun{At: at, Length: len(block), IsHole: isHole})
	return nil
}

// flush sends the queued blocks.
func (s *blockSender) flush() error {
	runs, data := s.runs, s.data
	s.runs, s.data, s.queued = runs[:0], data[:0], 0
	if err := s.out.Encode(blockAnswer{Runs: runs}); err != nil || len(data) == 0 {
		return err
	}
	_, err := s.conn.Write(data)
	return err
}
