package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// Pull makes the directory to equal to the source's, with its owner and mode, and syncs it. The parent of to must
// exist. Pull dials several times, one connection after the other. progress may be nil; it gets the number of bytes
// that this call has received so far, often, and never concurrently.
//
// since is zero, or what the last successful Pull from this source into this directory has returned. That mark has 8
// bytes for each directory, so it does not belong into the store. If programs write to the source, Pull succeeds with
// a copy that is not exact; the next Pull from the source at rest makes it exact.
func Pull(ctx context.Context, dial func(context.Context) (net.Conn, error), to string, since volumedir.Mark,
	progress func(bytes int64),
) (volumedir.Mark, error) {
	return (&puller{dial: dial, progress: progress}).run(ctx, to, since)
}

// PullAhead is Pull for a source that programs write to. It does not copy a large file twice to follow them, so the
// copy may not be exact even if they rest.
func PullAhead(ctx context.Context, dial func(context.Context) (net.Conn, error), to string, since volumedir.Mark,
	progress func(bytes int64),
) (volumedir.Mark, error) {
	return (&puller{dial: dial, progress: progress, isAhead: true}).run(ctx, to, since)
}

// PullBlocks is Pull for transfers that are repeated all the time. Of a changed file it receives only the blocks that
// differ, which saves bandwidth and costs processor time.
func PullBlocks(ctx context.Context, dial func(context.Context) (net.Conn, error), to string, since volumedir.Mark,
) (volumedir.Mark, error) {
	return (&puller{dial: dial, onlyBlocks: true}).run(ctx, to, since)
}

func (p *puller) run(ctx context.Context, to string, since volumedir.Mark) (volumedir.Mark, error) {
	p.layouts = since.Received
	if p.layouts == nil {
		p.layouts = map[string]volumedir.Received{}
	}

	var next volumedir.Mark
	err := volumedir.WhileRoomLasts(ctx, filepath.Dir(to), func(ctx context.Context) (err error) {
		next, err = p.pull(ctx, to, since)
		return err
	})
	next.Received = p.layouts
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return next, err
}

type puller struct {
	dial     func(context.Context) (net.Conn, error)
	progress func(bytes int64)
	received int64
	target   *os.File                      // locked
	layouts  map[string]volumedir.Received // changed in place, so that an earlier mark has none that is outdated
	noCOW    [][]byte                      // as the source has last answered

	onlyBlocks, isAhead bool
}

func (p *puller) pull(ctx context.Context, to string, since volumedir.Mark) (next volumedir.Mark, err error) {
	p.target, err = lockDirectory(ctx, to)
	if err != nil {
		return volumedir.Mark{}, err
	}
	defer func() { _ = p.target.Close() }() // only read

	// The second attempt is for a change that has ended the source's rsync, or that was too close to the first
	// fingerprint to alter a ctime.
	for range 2 {
		var before answer
		before, err = p.ask(ctx, []byte{askFingerprint}, nil)
		if err != nil {
			break
		}
		next, err = p.copyOnce(ctx, since, before)
		isBrokenByChange := exitStatus(err) == exitStream && p.hasChanged(ctx, before)
		if !isIncomplete(err) && !isBrokenByChange {
			break
		}
	}
	if err != nil {
		return volumedir.Mark{}, err
	}
	if err := unix.Syncfs(int(p.target.Fd())); err != nil {
		return volumedir.Mark{}, fmt.Errorf("sync %s: %w", to, err)
	}
	return next, nil
}

// copyOnce copies the changed files, and then the tree. rsync has the same exit status for a file that changes under
// it and for one that it cannot copy. So files may be left out only if the source has changed meanwhile.
func (p *puller) copyOnce(ctx context.Context, since volumedir.Mark, before answer) (volumedir.Mark, error) {
	has, err := prepareTarget(ctx, p.target.Name())
	if err != nil {
		return since, err
	}
	if err := volumedir.CheckRoom(p.target.Name(), before.Usage.Beyond(has)); err != nil {
		return since, err
	}

	next, incomplete := p.copyChanged(ctx, since)
	if incomplete != nil && !isIncomplete(incomplete) {
		return since, incomplete
	}
	if isPartial(incomplete) {
		next = since // the next Pull must list the files again that this one could not copy
	}
	options := []string{"--delete", "--whole-file", "--sparse"}
	if p.isAhead {
		options = append(options, fmt.Sprint("--max-size=", largeFile-1))
	} else {
		clear(p.layouts)
	}
	err = p.runRsync(ctx, nil, options...)
	if err == nil {
		err = p.flagDirectories()
	}
	switch {
	case isIncomplete(err):
		incomplete = err
	case err != nil || incomplete == nil:
		return next, err
	}
	if p.hasChanged(ctx, before) {
		return next, nil
	}
	return next, incomplete
}

// hasChanged reports whether the source answers with another fingerprint than before.
func (p *puller) hasChanged(ctx context.Context, before answer) bool {
	after, err := p.ask(ctx, []byte{askFingerprint}, nil)
	return err == nil && after.Fingerprint != before.Fingerprint
}

// copyChanged copies the files that have changed since a mark, whatever their sizes and mtimes are.
func (p *puller) copyChanged(ctx context.Context, since volumedir.Mark) (volumedir.Mark, error) {
	request, err := json.Marshal(since)
	if err != nil {
		return since, err
	}
	// In a large file with scattered changes, such as a table, rsync's search for equal blocks is slower than a network.
	// It also writes small pieces to find holes. So only files that have holes get both.
	dense, sparse := &fileList{option: "--whole-file"}, &fileList{option: "--sparse"}
	if p.onlyBlocks || since.Time.IsZero() { // without a mark all files are listed, and most of them are equal
		dense.option = "--no-whole-file"
	}
	defer dense.close()
	defer sparse.close()
	dir, large := p.target.Name(), map[string]answer{}
	listForRsync := func(a answer) error {
		delete(p.layouts, string(a.Path))
		if a.Dense {
			return dense.add(dir, a.Path)
		}
		return errors.Join(sparse.add(dir, a.Path), clearEnd(dir, string(a.Path), a.Zeros))
	}

	last, err := p.ask(ctx, append([]byte{askChanges}, request...), func(a answer) error {
		if a.Inode == 0 {
			return listForRsync(a)
		}
		large[string(a.Path)] = a
		return nil
	})
	if err != nil {
		return since, err
	}

	p.noCOW = last.NoCOW
	if err := p.flagFiles(); err != nil {
		return since, err
	}

	last.Mark.Paths = map[uint64]string{}
	if !p.onlyBlocks { // the source of those transfers is a mirror, which never renames
		maps.Copy(last.Mark.Paths, since.Paths)
	}
	others, err := p.copyLarge(ctx, large, last.Mark.Paths)
	if err != nil {
		return since, err
	}
	for _, path := range others {
		if err := listForRsync(large[path]); err != nil {
			return since, err
		}
	}

	var incomplete error
	for _, list := range []*fileList{dense, sparse} {
		switch err := p.copyList(ctx, list); {
		case err != nil && !isIncomplete(err):
			return since, err
		case incomplete == nil || isPartial(err):
			incomplete = err
		}
	}
	return last.Mark, incomplete
}

// fileList has the paths for one run of rsync, in a file without a name.
type fileList struct {
	option string
	file   *os.File // nil: the list is empty
}

func (l *fileList) add(dir string, path []byte) (err error) {
	if l.file == nil {
		l.file, err = os.CreateTemp(dir, ".changed-") // the disk of the volumes has room
		if err != nil {
			return err
		}
		if err := os.Remove(l.file.Name()); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(l.file, "./%s\x00", path) // without "./", a name that begins with # would be a comment
	return err
}

func (l *fileList) close() { _ = l.file.Close() } // temporary, or nil

func (p *puller) copyList(ctx context.Context, list *fileList) error {
	if list.file == nil {
		return nil
	}
	if _, err := list.file.Seek(0, io.SeekStart); err != nil {
		return err
	}

	// --force lets a file replace a directory.
	options := []string{list.option, "--ignore-times", "--force", "--from0", "--files-from=-"}
	if rsync(ctx, trustSender, "--version").Run() == nil { // since 3.2.5, and in some patched older versions
		options = append(options, trustSender)
	}
	return p.runRsync(ctx, list.file, options...)
}

// trustSender stops rsync from matching each received name against the list. It reads the list as patterns, so it
// rejects some names, and needs quadratic time. That check protects nothing here, because the list comes from the
// source, too. rsync still refuses "..", and replaces a link in the path of a file instead of following it.
const trustSender = "--trust-sender"

// ask sends a request, and returns the last answer. changed gets the others, and may be nil.
func (p *puller) ask(ctx context.Context, request []byte, changed func(answer) error) (answer, error) {
	conn, err := p.connect(ctx, request)
	if err != nil {
		return answer{}, err
	}
	defer func() { _ = conn.Close() }()
	in := json.NewDecoder(conn)
	for {
		var a answer
		if err := in.Decode(&a); err != nil {
			return a, fmt.Errorf("read the answer of the source: %w", err)
		}
		if a.Error != "" {
			return a, fmt.Errorf("on the source: %s", a.Error)
		}
		if a.Path == nil || changed == nil {
			return a, nil
		}
		if err := changed(a); err != nil {
			return a, err
		}
	}
}

func (p *puller) runRsync(ctx context.Context, list io.Reader, options ...string) error {
	program, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	defer func() { _ = program.Close() }() // only read
	conn, err := p.connect(ctx, []byte{askRsync})
	if err != nil {
		return err
	}
	// With incremental recursion, rsync waits forever for the other names of a file that it could not read twice.
	options = append(options, "-aHAX", "--no-inc-recursive", "--numeric-ids", "--inplace", "--modify-window=-1",
		"--blocking-io", "--rsh="+remoteShell, "source::"+module+"/", "./")
	return LimitSilence(ctx, conn, func(ctx context.Context, conn net.Conn) error {
		cmd := rsync(ctx, options...)
		cmd.Dir, cmd.Stdin = p.target.Name(), list
		return runConnected(cmd, conn, func(socket *os.File) {
			cmd.ExtraFiles = []*os.File{fdProgram - 3: program, fdLock - 3: p.target, fdSocket - 3: socket}
		})
	})
}

// exitStatus returns the exit status of the rsync that has caused err, or 0.
func exitStatus(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

// isIncomplete reports whether rsync has come to its end, but has left out some files.
func isIncomplete(err error) bool {
	return isPartial(err) || exitStatus(err) == exitVanished
}

// isPartial reports whether files that rsync has left out may still exist.
func isPartial(err error) bool {
	return exitStatus(err) == exitPartial || exitStatus(err) == exitProtocol
}

// connect dials and sends a request. The connection ends with ctx.
func (p *puller) connect(ctx context.Context, request []byte) (net.Conn, error) {
	conn, err := p.dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &countedConn{Conn: conn, puller: p, release: context.AfterFunc(ctx, func() { _ = conn.Close() })}
	if _, err := c.Write(request); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("send a request to the source: %w", err)
	}
	return c, nil
}

// countedConn reports the progress of a Pull.
type countedConn struct {
	net.Conn
	puller  *puller
	release func() bool
}

func (c *countedConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	if n > 0 && c.puller.progress != nil {
		c.puller.received += int64(n)
		c.puller.progress(c.puller.received)
	}
	return n, err
}

func (c *countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// lockDirectory creates a directory if it is missing, and locks it. So it waits for the rsync of a killed daemon, which
// still writes what it has received.
func lockDirectory(ctx context.Context, path string) (*os.File, error) {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	// A file system without locks for directories has another error, and works without the lock.
	for errors.Is(unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		select {
		case <-ctx.Done():
			_ = dir.Close()
			return nil, context.Cause(ctx)
		case <-time.After(20 * time.Millisecond):
		}
	}
	return dir, nil
}

// prepareTarget lets rsync write in place. Of a file with several hard links it keeps one name: if the source has split
// the link, a write would overwrite the other file. It also adds the permissions that a user other than root needs.
// rsync restores links and permissions. It returns what the directory uses.
func prepareTarget(ctx context.Context, dir string) (volumedir.Usage, error) {
	var has volumedir.Tally
	isRoot := os.Geteuid() == 0
	err := volumedir.Walk(dir, func(f volumedir.Found) error {
		if !f.Info.IsDir() && f.Stat.Nlink > 1 {
			return os.Remove(f.Path)
		}

		has.Add(f.Stat)
		switch mode := f.Stat.Mode; {
		case isRoot:
		case f.Info.IsDir() && mode&0o700 != 0o700:
			return unix.Chmod(f.Path, mode|0o700)
		case f.Info.Mode().IsRegular() && mode&0o600 != 0o600:
			return unix.Chmod(f.Path, mode|0o600)
		}
		return ctx.Err()
	})
	return has.Usage, err
}
