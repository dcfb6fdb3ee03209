// Package transfer copies a directory from one node to another with rsync. The target calls Pull, and the source calls
// Serve for each connection. The caller provides the connections, and checks the peer.
//
// A connection begins with one byte that says what the target asks for:
//
//	b  the blocks that differ in some files (blocks.go); since level 11
//	c  the files that have changed since a mark: a volumedir.Mark in JSON follows, and the source sends answers
//	f  the fingerprint of the directory, in one answer
//	j  the changes that the journal of a mirror has (journal.go); since level 11
//	r  rsync: the rest is the protocol of its daemon
//
// rsync compares sizes and mtimes, which miss some writes. So Pull first copies the files whose ctime has changed, and
// then lets rsync compare the whole tree.
package transfer

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

const (
	askBlocks      = 'b'
	askJournal     = 'j'
	askChanges     = 'c'
	askFingerprint = 'f'
	askRsync       = 'r'
)

// answer is a message of the source in JSON. The last one has no Path.
type answer struct {
	Path        []byte          `json:"path,omitempty"`  // of a changed file; need not be UTF-8
	Dense       bool            `json:"dense,omitempty"` // that file has no holes
	Zeros       int64           `json:"zeros,omitempty"` // otherwise: the offset from which it has only zeros
	Inode       uint64          `json:"inode,omitempty"` // of a large file, which the source can send in blocks
	Mark        volumedir.Mark  `json:"mark,omitzero"`
	Fingerprint uint64          `json:"fingerprint,omitempty"`
	Usage       volumedir.Usage `json:"usage,omitzero"`  // with the fingerprint; since level 12
	NoCOW       [][]byte        `json:"nocow,omitempty"` // with the mark: volumedir.ListNoCOW; since level 12
	Error       string          `json:"error,omitempty"`
}

// module is the name of the directory in rsync's daemon.
const module = "volume"

// The exit statuses of rsync after it has copied all files except some.
const (
	exitProtocol = 2 // also when three or more names of one file vanish
	exitPartial  = 23
	exitVanished = 24
)

// exitStream is the exit status of rsync after its connection has ended early. A source that exits with exitProtocol
// does not always tell the target.
const exitStream = 12

// Check returns an error if this node has no rsync that Pull and Serve can use.
func Check() error {
	const remedy = "install the package rsync, version 3.1.3 or newer"
	out, err := rsync(context.Background(), "--version").Output()
	if err != nil {
		return core.Errorf(core.CodeUnsupported, "rsync cannot be run (%w): %s", err, remedy)
	}
	version := make([]int, 3)
	_, err = fmt.Sscanf(strings.Replace(string(out), "version v", "version ", 1), "rsync version %d.%d.%d",
		&version[0], &version[1], &version[2])
	if err != nil || slices.Compare(version, []int{3, 1, 3}) < 0 {
		first, _, _ := strings.Cut(string(out), "\n")
		return core.Errorf(core.CodeUnsupported, "%q is not supported: %s", first, remedy)
	}
	for _, feature := range []string{"ACLs", "xattrs"} {
		if bytes.Contains(out, []byte("no "+feature)) {
			return core.Errorf(core.CodeUnsupported, "rsync is built without %s: %s", feature, remedy)
		}
	}
	return nil
}

// rsync returns a command that ends with ctx, together with its children.
func rsync(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "rsync", args...)
	cmd.Env = []string{"LC_ALL=C"} // other variables and ~/.popt would change its options
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	return cmd
}

// runConnected runs a command that talks to conn through a socket, because conn is not a file. attach gives the socket
// to the command. It closes conn.
func runConnected(cmd *exec.Cmd, conn net.Conn, attach func(socket *os.File)) error {
	defer func() { _ = conn.Close() }()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("create a socket for rsync: %w", err)
	}
	_ = unix.SetNonblock(fds[0], true) // so that Close ends a read or a write; cannot fail on a new socket
	ours, theirs := os.NewFile(uintptr(fds[0]), "rsync"), os.NewFile(uintptr(fds[1]), "rsync")
	defer func() { _ = ours.Close() }()
	var messages firstLines
	cmd.Stderr = &messages
	attach(theirs)
	err = cmd.Start()
	_ = theirs.Close() // the command has its own
	if err != nil {
		return err
	}
	// rsync notices a stream that ends early, so the errors of the copies add nothing.
	received, sent := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(received)
		_, _ = io.Copy(ours, conn)
		_ = unix.Shutdown(fds[0], unix.SHUT_WR)
	}()
	go func() {
		defer close(sent)
		_, _ = io.Copy(conn, ours)
		_ = unix.Shutdown(fds[0], unix.SHUT_RD)
	}()
	err = cmd.Wait()
	<-sent
	_ = conn.Close()
	<-received
	if err != nil {
		return fmt.Errorf("rsync: %w%s", err, &messages)
	}
	return nil
}

// firstLines keeps the beginning of what a program prints, which has the cause of a failure.
type firstLines struct{ text []byte }

func (l *firstLines) Write(p []byte) (int, error) {
	l.text = append(l.text, p[:min(len(p), 600-len(l.text))]...)
	return len(p), nil
}

// String returns the lines as the end of an error message.
func (l *firstLines) String() string {
	if len(l.text) == 0 {
		return ""
	}
	return ": " + strings.ReplaceAll(strings.ToValidUTF8(strings.TrimSpace(string(l.text)), "?"), "\n", "; ")
}
