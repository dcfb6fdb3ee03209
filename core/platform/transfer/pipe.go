package transfer

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// pipeArgument is argument 1 of this program when rsync starts it as its remote shell.
const pipeArgument = "instar-rsync-pipe"

// The files that rsync and its remote shell inherit after the standard ones.
const (
	fdProgram = 3 // this program, even if its file was replaced
	fdLock    = 4 // the target directory, which stays locked until all of these processes have ended
	fdSocket  = 5 // leads to the source
)

var remoteShell = fmt.Sprintf("/proc/self/fd/%d %s", fdProgram, pipeArgument)

// The pipe runs before main, in every program that can call Pull: instard, and tests.
func init() {
	if len(os.Args) < 2 || os.Args[1] != pipeArgument {
		return
	}
	socket := os.NewFile(fdSocket, "source")
	go func() {
		_, _ = io.Copy(socket, os.Stdin) // rsync reports a stream that ends early
		_ = unix.Shutdown(fdSocket, unix.SHUT_RDWR)
	}()
	_, _ = io.Copy(os.Stdout, socket)
	os.Exit(0)
}
