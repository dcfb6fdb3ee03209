package sdktest

import (
	"context"
	"errors"

	"github.com/instarhq/instar/sdk"
)

var computeTerminal = []computeCheck{
	{
		"terminal/attach",
		"Attach returns when the program exits, the exit status is kept, and an instance can be attached to only once",
		func(c *computeRun) {
			attacher := c.attacher()
			c.needs(c.Exits != nil, "Exits")
			ctx, cancel := context.WithTimeout(c.Context(), c.patience())
			defer cancel()
			spec := c.spec()
			spec.Config, spec.Terminal = c.Exits, true
			c.create(spec)
			in := make(chan sdk.TerminalInput)
			ignored := func([]byte) error { return nil }
			if err := attacher.Attach(ctx, spec.ID, in, ignored); err != nil {
				c.Errorf("Attach: %v", err)
			}
			if i := c.exited(spec.ID); i.Exit.Code == 0 {
				c.Errorf("the program has exited with status 0, want another status: %+v", i.Exit)
			}
			wantCode(c, attacher.Attach(ctx, spec.ID, in, ignored), sdk.CodeConflict, "a second Attach")
			wantCode(c, attacher.Attach(ctx, newID("unknown"), in, ignored), sdk.CodeNotFound, "Attach to an unknown id")
		},
	},
	{
		"terminal/hang-up", "Attach returns the output from before the call, and the program ends with the call",
		func(c *computeRun) {
			attacher := c.attacher()
			c.needs(c.Talks != nil, "Talks")
			ctx, cancel := context.WithTimeout(c.Context(), c.patience())
			defer cancel()
			spec := c.spec()
			spec.Config, spec.Terminal = c.Talks, true
			c.create(spec)
			enough := errors.New("enough")
			if err := attacher.Attach(ctx, spec.ID, make(chan sdk.TerminalInput),
				func([]byte) error { return enough }); !errors.Is(err, enough) {
				c.Errorf("Attach with a callback that fails: %v, want its error", err)
			}
			c.exited(spec.ID)
		},
	},
}

func (c *computeRun) attacher() sdk.Attacher {
	c.Helper()
	c.needsCapability(sdk.CapTerminal)
	attacher, ok := c.Driver.(sdk.Attacher)
	if !ok {
		c.Fatalf("the driver declares capability %q but does not implement sdk.Attacher", sdk.CapTerminal)
	}
	return attacher
}
