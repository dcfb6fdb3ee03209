package links

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/firewall"
)

// A reload of a firewall often begins with `nft flush ruleset`, which deletes the node's tables. The kernel spares a
// table with the flag owner, but deletes that one when the process that made it ends. So a node has its tables twice:
// the plain ones work while instard is stopped, and the held copies work during a reload.

const (
	// loadCommands make an interactive nft run the file at descriptor 3 as one transaction. nft says nothing after a
	// success, so a second command follows, whose answer contains endOfAnswer.
	loadCommands = "include \"/proc/self/fd/3\"\ndescribe tcp sequence\n"
	endOfAnswer  = "payload expression"
)

// tableHead matches each command of a definition that makes or extends a table.
var tableHead = regexp.MustCompile(`(?m)^(?:add )?table (\w+) \S+( \{)?$`)

// tableDeletion matches each command that deletes one.
var tableDeletion = regexp.MustCompile(`(?m)^(delete table \w+) \S+$`)

// holder is the process of nft that owns the held copies. It ends with instard, because its input ends then.
type holder struct {
	table   string
	process *os.Process
	input   io.Writer
	output  *bufio.Scanner
	file    *os.File // in memory, so that a full disk does not matter
	ended   chan struct{}
}

func startHolder() (*holder, error) {
	descriptor, err := unix.MemfdCreate("rules", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("a file for nft: %w", err)
	}

	// The name is new each time, because a saved ruleset that names a held table cannot be loaded beside it. It is short,
	// because nft 1.0 prints broken JSON for a table with a flag and a name of about 30 characters.
	h := &holder{
		table: firewall.HeldPrefix + strings.ToLower(rand.Text()[:8]),
		file:  os.NewFile(uintptr(descriptor), "rules"), ended: make(chan struct{}),
	}

	cmd := exec.Command("nft", "--interactive")
	cmd.Env = append(os.Environ(), "HOME="+os.DevNull) // it would write a history file
	cmd.ExtraFiles = []*os.File{h.file}
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(inputErr, outputErr); err != nil {
		return nil, errors.Join(err, h.file.Close())
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, h.file.Close())
	}

	h.process, h.input, h.output = cmd.Process, input, bufio.NewScanner(output)
	go func() {
		_ = cmd.Wait() // load reports an end
		close(h.ended)
	}()
	return h, nil
}

// load replaces the held copies by those of a definition.
func (h *holder) load(definition string) error {
	if err := h.file.Truncate(0); err != nil {
		return err
	}
	if _, err := h.file.WriteAt([]byte(heldDefinition(definition, h.table)), 0); err != nil {
		return err
	}

	// A caller that gives up must not end the holder, so only the time does.
	ctx, cancel := context.WithTimeout(context.Background(), nftTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = h.process.Kill() })()
	if _, err := io.WriteString(h.input, loadCommands); err != nil {
		return fmt.Errorf("nft has ended: %w", err)
	}

	for h.output.Scan() {
		if _, complaint, found := strings.Cut(h.output.Text(), "Error: "); found {
			return fmt.Errorf("nft: %s", complaint)
		}
		if strings.Contains(h.output.Text(), endOfAnswer) {
			return nil
		}
	}
	return errors.New("nft has ended without an answer")
}

// heldDefinition renames the tables of a definition. The kernel wants the flag each time that a table is declared.
func heldDefinition(definition, table string) string {
	definition = tableDeletion.ReplaceAllString(definition, "$1 "+table)
	return tableHead.ReplaceAllStringFunc(definition, func(head string) string {
		owned := tableHead.ReplaceAllString(head, "table $1 "+table+" { flags owner;")
		if strings.HasSuffix(head, "{") {
			return owned
		}
		return owned + " }"
	})
}

// isRunning reports whether the held copies exist. h may be nil.
func (h *holder) isRunning() bool {
	if h == nil {
		return false
	}
	select {
	case <-h.ended:
		return false
	default:
		return true
	}
}

// hold gives the held copies a definition. After an error there are none, because old rules would lead calls astray.
// The caller holds mu.
func (t *table) hold(definition string) (err error) {
	if !t.holder.isRunning() {
		t.release()
		t.holder, err = startHolder()
		if err != nil {
			return err
		}
	}

	if err := t.holder.load(definition); err != nil {
		t.release()
		return err
	}
	return nil
}

// release deletes the held copies. The caller holds mu.
func (t *table) release() {
	if h := t.holder; h != nil {
		_ = h.process.Kill() // it may have ended
		<-h.ended
		_ = h.file.Close() // it is in memory
	}
	t.holder, t.held = nil, ""
}
