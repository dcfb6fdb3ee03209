package docker

import (
	"context"
	"sync"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

const (
	// attachWithin is how long an instance waits for Attach after its start. hangUpGrace is how long its program may
	// take to end after the session.
	attachWithin = time.Minute
	hangUpGrace  = 10 * time.Second
	// detachKeys detach a session from its container. The engine delays the first of them, so they must be keys that
	// users never type.
	detachKeys = "ctrl-^,ctrl-^,ctrl-^"
)

var _ sdk.Attacher = (*target)(nil)

// sessions has the connections to the terminals of instances, by id. They are opened before the start of the instance.
// If the driver's process ends, the next one ends the programs (see sweep).
type sessions struct {
	mu    sync.Mutex
	links map[string]*terminal
}

type terminal struct {
	client.ContainerAttachResult
	taken bool
}

func (s *sessions) put(id string, link client.ContainerAttachResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.links == nil {
		s.links = map[string]*terminal{}
	}
	s.links[id] = &terminal{ContainerAttachResult: link}
}

// take returns the terminal of an instance to the first caller. It returns nil if there is none, or it was taken.
func (s *sessions) take(id string) *terminal {
	s.mu.Lock()
	defer s.mu.Unlock()
	link := s.links[id]
	if link == nil || link.taken {
		return nil
	}
	link.taken = true
	return link
}

// knows reports whether this process has opened an instance's terminal.
func (s *sessions) knows(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[id] != nil
}

func (s *sessions) drop(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if link := s.links[id]; link != nil && !link.taken {
		link.Close()
	}
	delete(s.links, id)
}

// connect opens the terminal of a container before its start, so that no output is lost.
func (t *target) connect(ctx context.Context, container, id string, isPiped bool) (err error) {
	keys := detachKeys
	if isPiped {
		keys, err = t.keysForData(ctx)
		if err != nil {
			return err
		}
	}

	err = t.engine.call(ctx, changeTimeout, "take the terminal of instance "+id,
		func(ctx context.Context, api *client.Client) error {
			link, err := api.ContainerAttach(ctx, container, client.ContainerAttachOptions{
				Stream: true, Stdin: true, Stdout: true, Stderr: true, DetachKeys: keys,
			})
			if err == nil {
				t.sessions.put(id, link)
			}
			return err
		})
	if err != nil {
		return err
	}
	t.Calls.Go(func() {
		timer := time.NewTimer(attachWithin)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-t.Calls.Context().Done():
		}
		if late := t.sessions.take(id); late != nil {
			if isPiped {
				t.killPiped(container)
			}
			late.Close()
			t.hangUp(id)
		}
	})
	return nil
}

// hangUp ends the program of an instance after its session. The container stays, so that its exit can be read.
func (t *target) hangUp(id string) {
	c, err := t.find(t.Calls.Context(), id)
	if err == nil && c.State.Running {
		seconds := wholeSeconds(hangUpGrace)
		err = t.engine.call(t.Calls.Context(), hangUpGrace+changeTimeout, "end the session in "+id,
			func(ctx context.Context, api *client.Client) error {
				_, err := api.ContainerStop(ctx, c.ID, client.ContainerStopOptions{Timeout: &seconds, Signal: "SIGHUP"})
				return err
			})
	}
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound && t.Calls.Context().Err() == nil {
		t.logger.Warn("cannot end a program after its terminal session", "instance", id, "error", err)
	}
}

// Attach implements sdk.Attacher.
func (t *target) Attach(ctx context.Context, id string, in <-chan sdk.TerminalInput, out func([]byte) error) error {
	c, err := t.find(ctx, id)
	if err != nil {
		return err
	}
	if !c.Config.Tty {
		return sdk.Conflict("instance %s has no terminal", id)
	}
	link := t.sessions.take(id)
	if link == nil {
		return sdk.Conflict("instance %s has no terminal, or it is already in use", id)
	}
	defer t.Calls.Go(func() { t.hangUp(id) })
	defer link.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, link.Close) // ends the loop below
	defer stop()
	go t.forwardInput(ctx, c.ID, link, in)
	for buffer := make([]byte, 32<<10); ; {
		n, err := link.Reader.Read(buffer)
		if n > 0 {
			if err := out(buffer[:n]); err != nil {
				return err
			}
		}
		if err != nil {
			return context.Cause(ctx) // nil: the program has ended
		}
	}
}

// forwardInput forwards the user's input until ctx ends or the program has ended.
func (t *target) forwardInput(ctx context.Context, container string, link *terminal, in <-chan sdk.TerminalInput) {
	for {
		select {
		case typed := <-in:
			if typed.Rows > 0 && typed.Columns > 0 {
				size := client.ContainerResizeOptions{Height: uint(typed.Rows), Width: uint(typed.Columns)}
				_ = t.engine.call(ctx, readTimeout, "resize a terminal", func(ctx context.Context, api *client.Client) error {
					_, err := api.ContainerResize(ctx, container, size)
					return err
				})
			}
			if len(typed.Data) > 0 {
				if _, err := link.Conn.Write(typed.Data); err != nil {
					return
				}
			}
		case <-ctx.Done():
			return
		}
	}
}
