package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Create is idempotent across all nodes: if the instance exists, Create returns it, whichever node has created it.
//
// While the file "hold" exists in the folder, the first Create creates its instance but does not return, and others
// create nothing. This simulates a daemon that dies in the middle of a call.
func (d *driver) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	if !fits(spec.ID) || len(spec.Ports) != 1 {
		return sdk.Instance{}, sdk.InvalidConfig("",
			"instance %q: its id must do as a file's name, and it must have one port", spec.ID)
	}
	if err := d.account.note(askedCreate, spec.ID); err != nil {
		return sdk.Instance{}, err
	}
	for {
		inst, held, err := d.createOnce(ctx, &spec)
		if err != nil || !held {
			return inst, err
		}
		if err := pause(ctx); err != nil {
			return sdk.Instance{}, err
		}
	}
}

// createOnce creates the instance if it does not exist. If held is true, the caller must try again later.
func (d *driver) createOnce(ctx context.Context, spec *sdk.InstanceSpec) (inst sdk.Instance, held bool, err error) {
	err = d.account.alone(func() error {
		if err := ctx.Err(); err != nil {
			return err // the caller has given up
		}
		hold, err := os.ReadFile(d.account.path("hold"))
		held = err == nil
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r, err := d.account.read(spec.ID)
		switch {
		case sdk.CodeOf(err) == sdk.CodeNotFound:
			if held && len(hold) > 0 {
				return nil
			}
			r, err = d.make(spec)
			if err != nil {
				return err
			}
			if held {
				return d.account.replace("hold", spec.ID)
			}
		case err != nil:
			return err
		case r.Destroyed:
			return sdk.Conflict("instance %s was destroyed", spec.ID)
		case r.Spec.RevisionDigest != spec.RevisionDigest:
			return sdk.Conflict("instance %s exists with revision %s", spec.ID, r.Spec.RevisionDigest)
		}
		inst, err = d.account.instance(r)
		return err
	})
	return inst, held, err
}

// make creates the instance. The caller holds the lock of the folder.
func (d *driver) make(spec *sdk.InstanceSpec) (*record, error) {
	r := &record{Spec: *spec, Created: time.Now().UTC(), Address: addressOf(spec.ID)}
	var err error
	r.Pid, err = d.account.start(spec, r.Address)
	if err != nil {
		return nil, err
	}
	if err := d.account.write(r); err != nil {
		return nil, err
	}
	return r, d.account.note(made, spec.ID)
}
