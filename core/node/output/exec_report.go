package output

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// execReportPath takes an execReport at the leader. A node that could write runs itself could run any command anywhere.
const execReportPath = "/instances/exec-report"

// execReport says that the command of a run starts, or has ended.
type execReport struct {
	Run    string           `json:"run"`
	At     time.Time        `json:"at"`               // also tells a repeated report from a second start
	Result *core.TaskResult `json:"result,omitempty"` // nil: it starts
}

// reportExec returns when the log has the start or the result of a command. It outlasts the client and an election.
func (s *Source) reportExec(ctx context.Context, run string, result *core.TaskResult) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordPatience)
	defer cancel()

	report := execReport{Run: run, At: time.Now().UTC().Round(0), Result: result}
	for {
		err := s.sendExecReport(ctx, report)
		if !core.Retryable(err) || retry.Pause(ctx, time.Second/4) != nil {
			return err
		}
	}
}

func (s *Source) sendExecReport(ctx context.Context, report execReport) error {
	leader := s.Leader()
	switch {
	case s.Mesh == nil || leader == s.Node:
		return s.storeExecReport(ctx, s.Node, report)
	case leader == "":
		return core.Errorf(core.CodeUnavailable, "node %s has no leader", s.Node)
	}

	body, err := json.Marshal(report)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, mesh.URL(leader, execReportPath), bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "node %s: %w", leader, err)
	}
	defer func() { _ = resp.Body.Close() }() // it was read completely

	var answer end
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || !answer.End {
		return core.Errorf(core.CodeUnavailable, "node %s answers %s", leader, resp.Status)
	}
	if answer.Code != "" {
		return &core.Error{Code: answer.Code, Message: answer.Message}
	}
	return nil
}

func (s *Source) serveExecReport(w http.ResponseWriter, r *http.Request) {
	var report execReport
	if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&report); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	answer := end{End: true}
	peer, _ := mesh.PeerOf(r.Context())
	if err := s.storeExecReport(r.Context(), peer.Node, report); err != nil {
		answer.Code, answer.Message = core.CodeOf(err), err.Error()
	}
	_ = json.NewEncoder(w).Encode(answer) // the other member notices a broken answer
}

var resultVerbs = map[core.TaskRunState]core.Verb{
	core.TaskSucceeded:   core.VerbTaskSucceed,
	core.TaskFailed:      core.VerbTaskFailed,
	core.TaskInterrupted: core.VerbTaskInterrupted,
}

// storeExecReport accepts a report only from the node that runs the command, and only one start of each run.
func (s *Source) storeExecReport(ctx context.Context, from string, report execReport) error {
	_, err := s.State.Update(ctx, core.VerbTaskBegin.By("agent:"+from, report.Run), func(tx *state.Tx) error {
		run, _ := state.TaskRuns.Get(tx, report.Run)
		if !run.IsConnection() {
			return core.Errorf(core.CodeNotFound, "no command named %q", report.Run)
		}
		if state.ReporterOf(tx, &run) != from {
			return core.Errorf(core.CodeDenied, "node %s does not run %s", from, report.Run)
		}

		attempt, result := *run.Attempt(), report.Result
		switch {
		case result == nil && run.State == core.TaskWaiting:
			run.State, attempt.Running = core.TaskRunning, report.At
		case result == nil && !attempt.Running.Equal(report.At):
			return core.Errorf(core.CodeInvalid, "%s has started or ended already", report.Run)
		case result == nil, run.State != core.TaskRunning:
			return nil // the report is repeated, or the leader has ended the run
		case resultVerbs[result.State] == "":
			return core.Errorf(core.CodeInvalid, "%q is not the result of a command", result.State)
		default:
			run.State, run.Ended, attempt.Ended, attempt.Result = result.State, report.At, report.At, result
			tx.Describe(resultVerbs[result.State], report.Run+": "+result.Message)
		}
		run.Attempts = []core.TaskAttempt{attempt}
		state.TaskRuns.Put(tx, report.Run, run)
		return nil
	})
	return err
}
