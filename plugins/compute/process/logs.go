package process

import (
	"context"
	"errors"

	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/sdk"
)

// Logs implements sdk.Compute. Close does not wait for it, because a slow reader must not delay the end of the driver.
func (d *Driver) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	s, err := d.Session()
	if err != nil {
		return err
	}
	return s.Current().Logs(ctx, id, opts, line)
}

// Logs implements shell.Target.
func (t *target) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	i, err := t.find(id)
	if err != nil {
		return err
	}
	more := func() bool {
		_, exit := i.status()
		return exit == nil
	}
	err = t.logs.Read(ctx, id, opts, more, line)
	if errors.Is(err, logfile.ErrGone) {
		return sdk.NotFound("no instance named %q", id)
	}
	return err
}
