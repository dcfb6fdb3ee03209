package docker

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// The shortest and the longest pause before the driver reconnects to an unreachable engine.
	firstAttempt = 100 * time.Millisecond
	lastAttempt  = 2 * time.Second
	// rereadPause is the pause before an instance that could not be read is read again.
	rereadPause = time.Second
	// noteEvery is how often the time of the last event is saved.
	noteEvery = 10 * time.Second
	// overlap is how far before the last event the driver starts to read again. The engine's clock may differ.
	overlap = 5 * time.Second
)

// followEvents follows the engine's events until the target is closed. It reconnects after outages.
func (t *target) followEvents() {
	pause := retry.Backoff{First: firstAttempt, Most: lastAttempt}
	since := t.followedUntil()
	for t.Calls.Context().Err() == nil {
		began := time.Now()
		last, err := t.followOnce(since)
		if t.connection.state().up {
			t.noteFollowed(last)
		}
		if t.Calls.Context().Err() != nil {
			return
		}
		t.setConnected(err)
		t.logger.Info("cannot follow the engine's events; retrying", "error", err)
		// After an outage it may be another engine. It repeats the events since then if it still has them.
		t.engine.reconnect()
		since = last
		if time.Since(began) > lastAttempt {
			pause.Reset()
		}
		timer := time.NewTimer(pause.Next())
		select {
		case <-timer.C:
		case <-t.connection.again:
		case <-t.Calls.Context().Done():
		}
		timer.Stop()
	}
}

// followOnce follows the events until the connection breaks, and returns the time of the last one.
func (t *target) followOnce(since time.Time) (last time.Time, err error) {
	last = since
	ctx, cancel := context.WithCancelCause(t.Calls.Context())
	defer cancel(nil)
	api, err := t.engine.client()
	if err != nil {
		return last, err
	}
	// The request for events has no timeout, so first check that the engine answers.
	if err := t.ping(ctx, readTimeout); err != nil {
		return last, err
	}
	t.expireEngineInfo()
	from := since.Add(-overlap).Format(time.RFC3339Nano)
	filters := client.Filters{}.Add("type", string(events.ContainerEventType), string(events.NetworkEventType))
	// Podman 5.2 answers only at the first event, so the request must not block the rest.
	answered := make(chan client.EventsResult, 1)
	t.Calls.Go(func() { answered <- api.Events(ctx, client.EventsListOptions{Since: from, Filters: filters}) })
	var stream client.EventsResult
	r := newRefresher(t)
	t.refresher.Store(r)
	t.Calls.Go(func() { cancel(r.run(ctx)) })
	r.readAll()
	ticker := time.NewTicker(noteEvery)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			t.noteFollowed(now)
		case stream = <-answered:
		case m := <-stream.Messages:
			last = time.Unix(0, m.TimeNano)
			r.handleEvent(m)
		case err := <-stream.Err:
			if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
				err = cause
			}
			if err == nil {
				err = errors.New("the engine has ended the stream")
			}
			return last, t.engine.explain(t.Calls.Context(), "follow the events", err)
		}
	}
}

// containerOf returns the container's id of an event, or "" if it is not a container of this driver. Before Podman 4.3,
// some events have the container's name and not its labels.
func containerOf(m events.Message, clusters []string) string {
	switch m.Type {
	case events.ContainerEventType:
		for _, cluster := range clusters {
			if m.Actor.Attributes[labelCluster] == cluster || instanceNamed(cluster, m.Actor.Attributes["name"]) != "" {
				return m.Actor.ID
			}
		}
	case events.NetworkEventType:
		if m.Action == events.ActionConnect || m.Action == events.ActionDisconnect {
			return m.Actor.Attributes["container"]
		}
	}
	return ""
}

// isEntry reports whether an event means that a command was run in a container (`docker exec`), or that files were
// copied into it. dockerd and Podman have different names for these events.
func isEntry(m events.Message) bool {
	action, _, _ := strings.Cut(string(m.Action), ":")
	switch action {
	case "exec_create", "exec_start", "exec_die", "exec", string(events.ActionExtractToDir), "copy":
		return true
	}
	return false
}

// instanceOf returns the instance's id of an event.
func (t *target) instanceOf(m events.Message) string {
	id := m.Actor.Attributes[labelInstance]
	for _, cluster := range t.clusters() {
		id = cmp.Or(id, instanceNamed(cluster, m.Actor.Attributes["name"]))
	}
	return id
}

// recordEntry records that a command was run in a container, because the engine does not save that.
func (t *target) recordEntry(m events.Message) {
	if !isEntry(m) {
		return
	}
	id := t.instanceOf(m)
	r, err := t.readRecord(id)
	if mayBeCheck(m, r.Checks) {
		return
	}

	// Podman's events do not name the command.
	if m.Action != "exec" || len(r.Checks) == 0 {
		t.comparisons.expire(m.Actor.ID)
	}
	if err == nil && (r.Container != m.Actor.ID || !r.Entered.IsZero()) {
		return
	}
	err = t.changeRecord(id, func(r *record) {
		if r.Container == m.Actor.ID && r.Entered.IsZero() {
			r.Entered = time.Unix(0, m.TimeNano).UTC()
		}
	})
	if err != nil {
		t.logger.Warn("cannot record that a command was run in an instance", "instance", id, "error", err)
	}
}

// destroyedInstance returns the last event of a destroyed instance.
func destroyedInstance(last sdk.Instance) sdk.Instance {
	last.State, last.Exit = sdk.StateDestroyed, nil
	return last
}

// followedFile is a file whose modification time is the time of the last event. The next process continues from there.
const followedFile = "followed"

// followedUntil returns the time from which to follow events. The first process starts now, and saves that immediately,
// because it may end before the first regular save.
func (t *target) followedUntil() time.Time {
	info, err := os.Stat(filepath.Join(t.dir, followedFile))
	if err != nil {
		now := time.Now()
		if errors.Is(err, fs.ErrNotExist) {
			t.noteFollowed(now)
		}
		return now
	}
	return info.ModTime()
}

func (t *target) noteFollowed(until time.Time) {
	path := filepath.Join(t.dir, followedFile)
	err := os.Chtimes(path, until, until)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.WriteFile(path, nil, 0o600); err == nil {
			err = os.Chtimes(path, until, until)
		}
	}
	if err != nil {
		t.logger.Warn("cannot save the time of the last event", "error", err)
	}
}
