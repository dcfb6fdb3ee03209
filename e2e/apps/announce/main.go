// Command announce reports the start of an instance, and then runs its program: announce URL PROGRAM ARGUMENTS… It
// posts the id of the instance and its process id, which does not change. So a test can count the starts
// independently of the log. For hosts without a network connection to the test, a path instead of the URL is a file
// to which it appends a line.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
)

// Birth is the reported message.
type Birth struct {
	Instance string `json:"instance"`
	Revision string `json:"revision"`
	Pid      int    `json:"pid"`
	Start    uint64 `json:"start"` // as in /proc; the kernel uses a process id again within minutes on a busy machine
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "announce:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return fmt.Errorf("want a URL and a program, got %q", args)
	}
	self, err := procfs.ReadStat(os.Getpid())
	if err != nil {
		return err
	}
	birth := Birth{
		Instance: os.Getenv("INSTAR_INSTANCE"), Revision: os.Getenv("INSTAR_REVISION"), Pid: self.PID, Start: self.Start,
	}
	tell := post
	if strings.HasPrefix(args[0], "/") {
		tell = note
	}
	if err := tell(args[0], birth); err != nil {
		return err
	}
	path, err := exec.LookPath(args[1])
	if err != nil {
		return err
	}
	return syscall.Exec(path, args[1:], os.Environ())
}

func post(url string, birth Birth) error {
	body, err := json.Marshal(birth)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(string(body)))
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusNoContent {
		return fmt.Errorf("%s answers %s", url, res.Status)
	}
	return nil
}

// note appends a line to a file. Lines of several processes do not mix, because each is a single short write.
func note(path string, birth Birth) error {
	line, err := json.Marshal(birth)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	if closing := f.Close(); err == nil {
		err = closing
	}
	return err
}
