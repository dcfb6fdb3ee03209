package compute

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const maxLine = 64 << 10

// Logs implements sdk.Compute.
func (d *Driver) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	t, err := d.target()
	if err != nil {
		return err
	}
	if _, err := d.Inspect(ctx, id); err != nil {
		return err
	}
	if t.SplitLogs && !opts.Follow {
		return t.mergeLogs(ctx, id, opts.Tail, line)
	}
	query := kube.Query{"follow": strconv.FormatBool(opts.Follow)}
	if opts.Tail > 0 {
		query["tailLines"] = strconv.Itoa(opts.Tail)
	}
	// Proxies and kubelets close idle streams. The next stream begins at a full second, so it repeats some lines.
	var last time.Time
	for {
		reported := last
		err := t.readLog(ctx, id, query, func(l sdk.LogLine) error {
			if !reported.IsZero() && !l.Time.After(reported) {
				return nil
			}
			last = l.Time
			return line(l)
		})
		if err != nil || !opts.Follow {
			return err
		}
		if o, err := t.read(ctx, id); err != nil || !o.exists() || o.instance(nil).State == sdk.StateExited {
			return err
		}
		if !last.IsZero() {
			query = kube.Query{"follow": "true", "sinceTime": last.Format(time.RFC3339)}
		}
		if err := retry.Pause(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}

// mergeLogs reads both streams and sorts their lines. The kubelet limits a log to some MiB.
func (t *target) mergeLogs(ctx context.Context, id string, tail int, line func(sdk.LogLine) error) error {
	var lines []sdk.LogLine
	for _, stream := range []string{corev1.LogStreamStdout, corev1.LogStreamStderr} {
		if err := t.readLog(ctx, id, kube.Query{"stream": stream}, func(l sdk.LogLine) error {
			lines = append(lines, l)
			return nil
		}); err != nil {
			return err
		}
	}
	slices.SortStableFunc(lines, func(a, b sdk.LogLine) int { return a.Time.Compare(b.Time) })
	if tail > 0 {
		lines = lines[max(0, len(lines)-tail):]
	}
	for _, l := range lines {
		if err := line(l); err != nil {
			return err
		}
	}
	return nil
}

func (t *target) readLog(ctx context.Context, id string, query kube.Query, line func(sdk.LogLine) error) error {
	body, err := t.pods.Stream(ctx, id+"/log", merge(query, kube.Query{"container": containerName, "timestamps": "true"}))
	if apierrors.IsBadRequest(err) || apierrors.IsNotFound(err) {
		return nil // the container has not started yet, or was deleted with its log
	}
	if err != nil {
		return t.explainLog(ctx, id, err)
	}
	defer func() { _ = body.Close() }() // only read
	stream := strings.ToLower(cmp.Or(query["stream"], corev1.LogStreamStdout))
	for reader := bufio.NewReaderSize(body, maxLine+len(time.RFC3339Nano)+1); ; {
		data, isLong, err := reader.ReadLine()
		stamp, text, _ := strings.Cut(string(data), " ")
		for isLong {
			_, isLong, err = reader.ReadLine()
		}
		// A line without a time is a message of the kubelet.
		if at, invalid := time.Parse(time.RFC3339Nano, stamp); invalid == nil {
			if err := line(sdk.LogLine{
				Time: at, Stream: stream, Text: strings.ToValidUTF8(text[:min(len(text), maxLine)], "?"),
			}); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return t.explainLog(ctx, id, err)
		}
	}
}

// explainLog returns nil if a log has failed because its Pod was deleted.
func (t *target) explainLog(ctx context.Context, id string, cause error) error {
	if pod, err := t.pods.Get(ctx, id); err == nil && (pod == nil || pod.DeletionTimestamp != nil) {
		return nil
	}
	return sdk.Unavailable(0, "cannot read the log of Pod %s: %w", id, cause)
}
