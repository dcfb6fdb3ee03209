package agent

import (
	"context"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

const (
	lastLinesMax     = 10
	lastLinesOfTask  = 20
	lastLinesRead    = 200 // includes the error before a long stack trace
	lastLineBytes    = 512
	lastLinesTimeout = 2 * time.Second
)

// failureOf converts the error of a driver that could not create an instance.
func failureOf(err error) core.Failure {
	f := core.Failure{Message: err.Error()}
	switch sdk.CodeOf(err) {
	case sdk.CodeInvalidConfig, sdk.CodeNotFound, sdk.CodeUnsupported:
		f.Permanent = true
	}
	return f
}

// exitFailure converts what a driver knows of the end of an instance. exit may be nil.
func exitFailure(exit *sdk.Exit) core.Failure {
	f := core.Failure{Kind: core.FailureExited, Message: exitMessage(exit)}
	if exit == nil {
		return f
	}

	if exit.Code >= 0 || exit.Signal != "" {
		f.Exit = &core.Exit{Code: exit.Code, Signal: exit.Signal}
	}
	if exit.OOM || core.MentionsMemory(exit.Message) {
		f.Kind = core.FailureOutOfMemory
	}
	return f
}

// exitMessage describes how an instance has ended.
func exitMessage(exit *sdk.Exit) string {
	switch {
	case exit == nil:
		return "exited; the driver does not know how"
	case exit.Message != "":
		return exit.Message
	case exit.OOM:
		return "ended because it ran out of memory"
	case exit.Signal == "" && exit.Code < 0:
		return "exited with an unknown status"
	}
	return core.Exit{Code: exit.Code, Signal: exit.Signal}.Text()
}

// lastLines returns the last lines of the instance's output for a record.
func (w *worker) lastLines(ctx context.Context) (texts []string) {
	most := lastLinesMax
	if w.isTask() {
		most = lastLinesOfTask
	}
	if w.isSession() {
		return nil
	}
	for _, line := range w.withoutSecrets(ctx, w.readTail(ctx, lastLinesRead)) {
		texts = append(texts, shortened(line.Text))
	}
	return lastOf(texts, most)
}

// shortened returns a line for an audit record: valid UTF-8 of limited length.
func shortened(line string) string {
	if len(line) > lastLineBytes {
		line = line[:lastLineBytes] + " …"
	}
	return strings.ToValidUTF8(line, "�")
}
