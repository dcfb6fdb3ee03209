package remote

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// lockScript holds the lock $1 while lines arrive. So the lock also ends if the client or its network dies.
const lockScript = `umask 077; exec 9>>"$1"
flock -w 2 9 || { echo "lock-busy $(cat "$1")"; exit; }
echo "${SUDO_USER:-root} from ${SSH_CONNECTION%% *}" >"$1"
echo lock-taken
while timeout 120 sh -c 'read -r line'; do :; done`

// Lock takes a lock on a machine until Close. If another client has it, the error names that.
func (s *Shell) Lock(destination, file string) error {
	if err := s.authorize(context.Background(), destination); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(context.Background())
	cmd := s.command(ctx, destination, Script{Text: lockScript, Args: []string{file}})
	s.unlocks = append(s.unlocks, func() {
		cancel()
		_ = cmd.Wait() // it is killed
	})

	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	fmt.Fprint(in, s.passwordLines(destination))
	go func() {
		for retry.Pause(ctx, 20*time.Second) == nil {
			fmt.Fprintln(in)
		}
	}()

	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "lock-taken" {
			return nil
		}
		if holder, isBusy := strings.CutPrefix(lines.Text(), "lock-busy "); isBusy {
			return fmt.Errorf("%s: another run of this command is at work, by %s", destination, holder)
		}
	}
	return fmt.Errorf("%s: cannot lock %s", destination, file)
}
