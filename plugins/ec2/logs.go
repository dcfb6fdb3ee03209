package ec2

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const maxLine = 64 << 10

// labelled matches a line that boot.sh has written. The login prompt may stand before it.
var labelled = regexp.MustCompile(`instar:(stdout|stderr|start|exit) (.*)`)

// readConsole returns the complete lines of a machine's serial console. EC2 keeps the last 64 KiB.
func (t *target) readConsole(ctx context.Context, m *machine) ([]string, error) {
	out, err := t.ec2.GetConsoleOutput(ctx, &ec2.GetConsoleOutputInput{InstanceId: m.InstanceId, Latest: aws.Bool(true)})
	// Only running machines on the Nitro hypervisor have live output. Others have a copy from their last change of state.
	if hasCode(err, "UnsupportedOperation", "IncorrectInstanceState") || err == nil && aws.ToString(out.Output) == "" {
		out, err = t.ec2.GetConsoleOutput(ctx, &ec2.GetConsoleOutputInput{InstanceId: m.InstanceId})
	}
	if hasCode(err, "InvalidInstanceID.NotFound") {
		return nil, nil // the machine is new
	}
	if err != nil {
		return nil, explain(err)
	}
	text, err := base64.StdEncoding.DecodeString(aws.ToString(out.Output))
	if err != nil {
		return nil, fmt.Errorf("the console of %s: %w", m.id(), err)
	}
	lines := strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
	return lines[:len(lines)-1], nil
}

// logLines returns the output of the command. With all, it also returns the messages of the system, as stderr.
func logLines(console []string, all bool) (lines []sdk.LogLine) {
	for _, text := range console {
		stream := "stderr"
		if match := labelled.FindStringSubmatch(text); match != nil {
			stream, text = match[1], match[2]
		} else if !all {
			continue
		}
		if stream == "stdout" || stream == "stderr" {
			lines = append(lines, sdk.LogLine{Stream: stream, Text: strings.ToValidUTF8(text[:min(len(text), maxLine)], "?")})
		}
	}
	return lines
}

// newLines returns the lines of a console that an earlier read did not have. The console has no positions, and loses
// its oldest bytes, so this looks for the longest overlap. Its first line may be cut.
func newLines(before, now []string) []string {
	if len(now) <= len(before) && slices.Equal(before[:len(now)], now) {
		return nil // unchanged, or a stale answer
	}
	for n := min(len(before), len(now)); n > 0; n-- {
		if end := before[len(before)-n:]; strings.HasSuffix(end[0], now[0]) && slices.Equal(end[1:], now[1:n]) {
			return now[n:]
		}
	}
	return now
}

// Logs implements shell.Target. They come from the serial console.
func (t *target) Logs(ctx context.Context, id string, opts sdk.LogOptions, send func(sdk.LogLine) error) error {
	m := t.firstExisting(t.inventory.known()[id])
	if m == nil {
		var err error
		m, err = t.find(ctx, id, 0)
		if err != nil {
			return err
		}
	}
	var before []string
	for tail, isLast := opts.Tail, !opts.Follow; ; tail = 0 {
		console, err := t.readConsole(ctx, m)
		if err != nil && (before == nil || sdk.CodeOf(err) != sdk.CodeUnavailable) {
			return err
		}
		added := newLines(before, console)
		if len(added) > 0 {
			before = console
		}
		lines := logLines(added, !slices.ContainsFunc(console, labelled.MatchString))
		if tail > 0 {
			lines = lines[max(0, len(lines)-tail):]
		}
		for _, line := range lines {
			if err := send(line); err != nil {
				return err
			}
		}
		if isLast {
			return nil
		}
		if err := retry.Pause(ctx, t.config.PollEvery.Duration); err != nil {
			return err
		}
		_, err = t.find(ctx, id, t.config.PollEvery.Duration)
		isLast = sdk.CodeOf(err) == sdk.CodeNotFound
	}
}

// exitOf says why a machine has ended. If it has shut itself down, its console has the exit status of the command.
func (t *target) exitOf(ctx context.Context, m *machine) *sdk.Exit {
	if m.exit != nil {
		return m.exit
	}
	reason := cmp.Or(aws.ToString(m.StateReason.Message), aws.ToString(m.StateTransitionReason), "EC2 gives no reason")
	exit := &sdk.Exit{Code: -1, Message: fmt.Sprintf("the machine %s is %s: %s", m.id(), m.State.Name, reason)}
	if code := aws.ToString(m.StateReason.Code); code != "" && code != "Client.InstanceInitiatedShutdown" {
		return exit
	}
	console, err := t.readConsole(ctx, m)
	if err != nil {
		exit.Message += "; its exit status is unknown: " + err.Error()
	}
	for _, line := range console {
		if match := labelled.FindStringSubmatch(line); len(match) > 2 && match[1] == "exit" {
			if code, err := strconv.Atoi(strings.TrimSpace(match[2])); err == nil {
				exit = &sdk.Exit{Code: code, Message: fmt.Sprintf("exited with status %d on the machine %s", code, m.id())}
				t.inventory.update(m.id(), func(m *machine) { m.exit = exit })
			}
		}
	}
	return exit
}
