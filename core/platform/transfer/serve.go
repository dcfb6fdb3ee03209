package transfer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// maxMark limits the size of a mark in JSON. It is enough for ten million directories.
const maxMark = 256 << 20

// Serve answers one connection of a Pull, and closes it. The peer can only read. If this process is root, a chroot
// confines the peer to dir. Otherwise rsync refuses ".." and the options that follow links, but a peer that names a
// path through a link in dir can read what this user can.
func Serve(ctx context.Context, conn net.Conn, dir string) error {
	return ServeMirror(ctx, conn, dir, volumedir.Journal{})
}

// ServeMirror is Serve for a mirror between two rounds, and also answers PullJournal.
func ServeMirror(ctx context.Context, conn net.Conn, dir string, journal volumedir.Journal) error {
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var request [1]byte
	_, err := io.ReadFull(conn, request[:])
	switch {
	case err != nil:
	case request[0] == askRsync:
		err = serveRsync(ctx, conn, dir)
	case request[0] == askBlocks:
		err = serveBlocks(conn, dir)
	case request[0] == askJournal:
		err = serveJournal(conn, dir, journal)
	default:
		err = serveAnswers(ctx, conn, dir, journal.State(), request[0])
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func serveAnswers(ctx context.Context, conn net.Conn, dir, state string, request byte) (err error) {
	buffer := bufio.NewWriter(conn)
	out := json.NewEncoder(buffer)
	var last answer
	switch request {
	case askChanges:
		last.Mark, err = sendChanges(ctx, conn, out, dir)
		last.Mark.State = state
		if err == nil {
			last.NoCOW, err = volumedir.ListNoCOW(ctx, dir)
		}
	case askFingerprint:
		last.Fingerprint, last.Usage, err = volumedir.Survey(ctx, dir)
	default:
		err = fmt.Errorf("unknown request %q: upgrade this node", request)
	}
	if err != nil {
		last = answer{Error: err.Error()}
	}
	return errors.Join(err, out.Encode(last), buffer.Flush())
}

// sendChanges reads a mark, sends an answer for each file that has changed since, and returns the next mark.
func sendChanges(ctx context.Context, in io.Reader, out *json.Encoder, dir string) (volumedir.Mark, error) {
	var since volumedir.Mark
	if err := errors.Join(json.NewDecoder(io.LimitReader(in, maxMark)).Decode(&since), Check()); err != nil {
		return since, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return since, err
	}
	defer func() { _ = root.Close() }() // only read
	buffer := make([]byte, 32<<10)
	return volumedir.ListChanges(ctx, dir, since, func(path string) error {
		a := answer{Path: []byte(path), Dense: isDense(root, path), Inode: inodeIfLarge(root, path)}
		if !a.Dense {
			a.Zeros = findFinalZeros(root, path, buffer)
		}
		return out.Encode(a)
	})
}

// daemonConfig serves the working directory, whose name then needs no quoting.
const daemonConfig = `log file = /dev/null
reverse lookup = no
[` + module + `]
path = /proc/self/cwd
read only = yes
numeric ids = yes
munge symlinks = no
refuse options = copy-links copy-unsafe-links copy-dirlinks
`

// writeConfig writes the configuration of the daemon into a new file in dir, and returns its path. rsync 3.5 opens only
// a file that has a name.
func writeConfig(dir string) (string, error) {
	rights := "use chroot = no\n"
	if os.Geteuid() == 0 {
		rights = "use chroot = yes\nuid = 0\ngid = 0\n" // the default user is nobody
	}

	file, err := os.CreateTemp(dir, "instar-rsyncd-*.conf")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(daemonConfig + rights)
	if err := errors.Join(err, file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(file.Name()))
	}
	return filepath.Abs(file.Name())
}

func serveRsync(ctx context.Context, conn net.Conn, dir string) error {
	config, err := writeConfig(os.TempDir())
	if err != nil { // a volume must be able to leave a disk that is full or read-only
		config, err = writeConfig("/dev/shm")
	}
	if err != nil {
		return fmt.Errorf("write the configuration of rsync to %s or /dev/shm: %w", os.TempDir(), err)
	}
	defer func() { _ = os.Remove(config) }()

	cmd := rsync(ctx, "--server", "--daemon", "--config="+config, ".")
	cmd.Dir = dir
	err = runConnected(cmd, conn, func(socket *os.File) { cmd.Stdin, cmd.Stdout = socket, socket })
	if isIncomplete(err) { // the target decides whether that is a failure
		return nil
	}
	return err
}
