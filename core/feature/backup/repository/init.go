package repository

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
)

// answerLimit is the time for the first answer of a store. Newer versions of restic would retry for 15 minutes.
const answerLimit = 45 * time.Second

// Init creates or opens a repository, and makes it that of the cluster. The schedules stay.
func (s *Service) Init(ctx context.Context, meta core.Meta, want core.BackupInit) (core.BackupRepository, error) {
	var stored core.BackupRepository
	r := &restic.Repository{Access: restic.Access{Address: want.Address, Password: want.Password, Env: want.Env}}
	for _, err := range []error{
		state.CheckLevel(s.State.View(), "a backup", core.LevelResilience), r.Validate(),
		checkSettings(s.State.View(), want.Settings),
	} {
		if err != nil {
			return stored, err
		}
	}

	if unfit, _ := core.AsError(restic.Installed(ctx).Check(r.Address)); unfit != nil {
		own := "node " + s.Node.Node + " cannot make backups: " + unfit.Error()
		all := append([]string{own}, s.describeUnfitPeers(r.Address)...)
		return stored, core.Errorf(unfit.Code, "%s", strings.Join(all, "; ")).WithHint("%s", unfit.Hint)
	}

	id, err := openOrCreate(ctx, r)
	if err != nil {
		return stored, err
	}
	value, err := s.sealAccess(ctx, r)
	if err != nil {
		return stored, err
	}
	_, err = s.State.Update(ctx, meta, func(tx *state.Tx) error {
		stored, _ = state.BackupRepository(tx)
		if stored.ID != id {
			if jobs := runningJobs(tx); len(jobs) > 0 {
				return errRunning(&jobs[0])
			}
			stored = core.BackupRepository{
				Value: stored.Value, BackupSettings: stored.BackupSettings, Schedules: restarted(stored.Schedules, s.now()),
			}
		}
		if old, there := state.SecretValues.Get(tx, core.SecretValueID(core.BackupSecret, stored.Value)); there {
			old.Destroyed, old.Sealed = s.now(), nil
			state.SecretValues.Put(tx, core.SecretValueID(old.Secret, old.Number), old)
		}
		if want.Settings != nil {
			stored.BackupSettings = *want.Settings
		}
		if stored.AppendOnly {
			noteFailure(&stored, core.BackupPrune, "", s.now())
		}
		value.Number, value.By = stored.Value+1, meta.Principal
		stored.Format, stored.Address, stored.ID, stored.Value = core.Format, restic.Redact(r.Address), id, value.Number
		state.SecretValues.Put(tx, core.SecretValueID(value.Secret, value.Number), value)
		state.BackupRepositories.Put(tx, core.BackupRepositoryObject, stored)
		return nil
	})
	stored.Warnings = s.describeUnfitPeers(r.Address)
	return stored, err
}

// describeUnfitPeers names each other node whose restic cannot use an address, with cause and remedy.
func (s *Service) describeUnfitPeers(address string) (warnings []string) {
	r := s.State.View()
	for name, node := range state.Nodes.All(r) {
		err := restic.Program{Version: node.Restic, Stores: node.ResticStores}.Check(address)
		if isPeer := name != s.Node.Node && hasPart(r, name); isPeer && err != nil {
			warnings = append(warnings, "node "+name+" cannot make backups: "+backups.Describe(err))
		}
	}
	return warnings
}

func checkSettings(r state.Reader, settings *core.BackupSettings) error {
	if settings == nil {
		return nil
	}
	for _, pattern := range settings.Exclude {
		if _, err := path.Match(pattern, ""); err != nil || strings.Count(pattern, "/") != 1 {
			return core.Errorf(core.CodeInvalid, "%q is not a pattern of volumes (examples: cache/data, pr-*/*)", pattern)
		}
		if err := state.CheckNotEnsemble(r, path.Dir(pattern)); err != nil && state.Volumes.Seq(r, pattern) == 0 {
			return err
		}
	}
	if settings.UploadLimit < 0 {
		return core.Errorf(core.CodeInvalid, "the limit of uploads must not be negative")
	}
	return nil
}

// openOrCreate returns the id of a repository. restic never creates one over another.
func openOrCreate(ctx context.Context, r *restic.Repository) (string, error) {
	first, cancel := context.WithTimeoutCause(ctx, answerLimit, core.Errorf(core.CodeInvalid,
		"cannot open %s within %s", restic.Redact(r.Address), answerLimit).WithHint("check the address and the credentials"))
	defer cancel()
	id, err := r.ID(first)
	if !errors.Is(err, restic.ErrNoRepository) {
		return id, err
	}
	if err := r.Init(ctx); err != nil {
		return "", err
	}
	return r.ID(ctx)
}

// sealAccess returns the secret for the nodes, without its number.
func (s *Service) sealAccess(ctx context.Context, r *restic.Repository) (value core.SecretValue, err error) {
	var secret backupindex.Secret
	secret.Access, err = s.accessOfNodes(ctx, r)
	if err == nil {
		err = secret.NewKey(r.Password)
	}
	if err != nil {
		return value, err
	}
	data, err := json.Marshal(secret)
	if err != nil {
		return value, err
	}
	value = core.SecretValue{Format: core.Format, Secret: core.BackupSecret, ID: rand.Text(), Created: s.now()}
	err = s.Secrets.Seal(ctx, &value, data)
	return value, err
}

// accessOfNodes adds a password for the nodes, unless their current one opens the repository. So a restore needs no
// right to write, and keys do not pile up: restic tries only 20.
func (s *Service) accessOfNodes(ctx context.Context, r *restic.Repository) (restic.Access, error) {
	if current, _, err := s.Node.Open(ctx); err == nil {
		current.Address, current.Env = r.Address, r.Env
		if _, err := current.ID(ctx); !errors.Is(err, restic.ErrWrongPassword) {
			return current.Access, err
		}
	}
	return r.AddKey(ctx, "instar-nodes", rand.Text())
}

// Resume ends a trial: it lets a restored cluster write to the repository again, and ends its isolation.
func (s *Service) Resume(ctx context.Context, meta core.Meta) (core.Receipt, error) {
	return s.State.Update(ctx, meta, func(tx *state.Tx) error {
		if state.IsIsolated(tx) {
			state.Isolations.Delete(tx, core.IsolationObject)
			if state.BackupRepositories.Seq(tx, core.BackupRepositoryObject) == 0 {
				return nil
			}
		}

		return change(tx, func(r *core.BackupRepository) error {
			r.Paused, r.RestoredFrom, r.RestoredSources, r.RestoredDown = false, "", nil, nil
			return nil
		})
	})
}
