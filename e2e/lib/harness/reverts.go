package harness

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// CopyDisk makes a directory equal to another one, without the mounts in them. What exists keeps its inode and its time
// of birth, as on a disk that a hypervisor reverts.
func (r *Replicated) CopyDisk(from, to string, options ...string) {
	r.T.Helper()
	args := slices.Concat([]string{"-aHxI", "--inplace", "--delete", "--no-specials"}, options, []string{from + "/", to})
	out, err := exec.CommandContext(r.Ctx, "rsync", args...).CombinedOutput()

	const filesVanished = 24
	if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == filesVanished {
		return
	}
	if err != nil {
		r.T.Fatalf("copy %s to %s: %v\n%s", from, to, err, out)
	}
}

// WhilePaused calls do while the daemon of a node stands still.
func (r *Replicated) WhilePaused(i int, do func()) {
	FailOn(r.T, r.Nodes[i].Pause())
	defer func() { FailOn(r.T, r.Nodes[i].Continue()) }()
	do()
}

// AddRows writes rows to db through the node At, and returns them as the ledger stores them.
func (r *Replicated) AddRows(prefix string, count int) string {
	r.T.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: r.Dial}}
	defer client.CloseIdleConnections()

	var rows strings.Builder
	for i := range count {
		row := fmt.Sprint(prefix, "-", i, "\n")
		response, err := client.Post("http://"+r.Addresses()[r.At], "text/plain", strings.NewReader(row))
		FailOn(r.T, err)
		FailOn(r.T, response.Body.Close())
		if response.StatusCode != http.StatusOK {
			r.T.Fatalf("row %q: %s", row, response.Status)
		}
		rows.WriteString(row)
	}
	return rows.String()
}

// AwaitRows waits until db serves exactly some rows through the node At.
func (r *Replicated) AwaitRows(want string) {
	r.T.Helper()
	FailOn(r.T, waittest.Poll(r.Ctx, Patience, "db has its rows", func() error {
		got := string((&Writers{URL: "http://" + r.Addresses()[r.At], Dial: r.Dial}).Read(r.T))
		if got != want {
			return fmt.Errorf("it has %d of %d: %.200q", strings.Count(got, "\n"), strings.Count(want, "\n"), got)
		}
		return nil
	}))
}

// AwaitProblems waits until the problems of the status meet a condition, and returns them.
func (r *Replicated) AwaitProblems(what string, meet func([]core.Risk) bool) (all []core.Risk) {
	r.T.Helper()
	FailOn(r.T, waittest.Poll(r.Ctx, Patience, what, func() error {
		status, err := r.Nodes[r.At].API.Status(r.Ctx)
		all = status.Risks
		if err == nil && !meet(all) {
			err = fmt.Errorf("the problems are %+v", all)
			_ = retry.Pause(r.Ctx, 300*time.Millisecond) // each attempt asks other nodes
		}
		return err
	}))
	return all
}

// AwaitAdvice waits for a problem whose hint has a command with a beginning. It returns both.
func (r *Replicated) AwaitAdvice(code core.ProblemCode, beginning string) (problem core.Risk, command string) {
	r.T.Helper()
	pattern := regexp.MustCompile(regexp.QuoteMeta(beginning) + "[^`;,]*")
	r.AwaitProblems(fmt.Sprint(code, " advises ", beginning), func(all []core.Risk) bool {
		return slices.ContainsFunc(all, func(p core.Risk) bool {
			problem, command = p, pattern.FindString(p.Hint)
			return p.Code == code && command != ""
		})
	})
	return problem, command
}

// FollowAdvice types the command of AwaitAdvice, and answers its question with yes.
func (r *Replicated) FollowAdvice(code core.ProblemCode, beginning string) (output string) {
	r.T.Helper()
	_, command := r.AwaitAdvice(code, beginning)
	output = r.Must(append(strings.Fields(command)[1:], "-yes")...)
	r.T.Logf("$ %s\n%s", command, output)
	return output
}
