package driverhost

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// acceptedFile has the last configuration that the driver of a target has accepted.
const acceptedFile = "accepted.json"

func (t *target) keepAccepted(config json.RawMessage) {
	file := filepath.Join(t.dir, acceptedFile)
	before, err := os.ReadFile(file)
	if err == nil && bytes.Equal(before, config) {
		return
	}
	if err := durable.WriteFile(file, config, 0o600); err != nil {
		t.log.Warn("cannot keep the configuration for a teardown", "error", err)
	}
}

// OpenAsBefore is Open for a teardown. If the driver refuses the configuration, it gets the last one that it has
// accepted: with that one it has created what exists. The result is false, without an error, if it has never worked.
func (h *Host) OpenAsBefore(ctx context.Context, cfg TargetConfig) (isOpen bool, _ error) {
	refusal := h.Open(ctx, cfg)
	if core.CodeOf(Error(refusal)) != core.CodeInvalid || checkTarget(cfg) != nil {
		return refusal == nil, refusal
	}
	t, err := h.target(cfg)
	if err != nil {
		return false, err
	}

	cfg.Config, err = os.ReadFile(filepath.Join(t.dir, acceptedFile))
	if err == nil {
		err = h.Open(ctx, cfg)
		return err == nil, err
	}

	// Earlier releases did not keep the configuration.
	files, err := os.ReadDir(t.request(nil).StateDir)
	if err == nil && len(files) == 0 {
		return false, nil
	}
	return false, refusal
}
