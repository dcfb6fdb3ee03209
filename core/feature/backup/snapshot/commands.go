package snapshot

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/state"
)

// shortestEvery is the shortest interval of scheduled snapshots.
const shortestEvery = 10 * time.Second

// Service has the commands, the loop and the routes for snapshots and their schedules.
type Service struct {
	Repository *Repository
	State      *state.State
	Volumes    VolumeSaver // for schedules that have the data of services
	Cluster    string      // its name
	Key        string      // the public key of this node
}

// trust returns the keys of the cluster's nodes, and the given ones.
func (s *Service) trust(given []string) (audit.Trust, error) {
	known := map[string]bool{s.Key: true}
	for _, node := range state.Nodes.All(s.State.View()) {
		known[node.Key] = true
	}
	for _, key := range given {
		known[key] = true
	}
	delete(known, "")
	var texts []string
	for key := range known {
		texts = append(texts, key)
	}
	keys, err := audit.Verifiers(texts...)
	return audit.Trust{Keys: keys}, err
}

// Verify checks the snapshot at an address. It accepts signatures of the cluster's keys, and of keys.
func (s *Service) Verify(ctx context.Context, address string, keys []string, deep bool) (core.SnapshotReport, error) {
	trust, err := s.trust(keys)
	if err != nil {
		return core.SnapshotReport{}, err
	}
	report, err := s.verifyFile(ctx, address, trust, deep)
	if core.CodeOf(err) == core.CodeDenied && len(keys) == 0 {
		// A cluster that is restored on new machines does not know the key that has signed its own snapshot.
		if unsigned, err := s.verifyFile(ctx, address, audit.Trust{}, deep); err == nil &&
			s.isRestoredFrom(&unsigned.Manifest) {
			return unsigned, nil
		}
	}
	return report, err
}

// isRestoredFrom reports whether the log of the cluster continues that of a snapshot.
func (s *Service) isRestoredFrom(m *core.Manifest) bool {
	for _, lineage := range state.Lineages.All(s.State.View()) {
		if lineage.Previous == m.Head {
			return true
		}
	}
	return false
}

func (s *Service) verifyFile(
	ctx context.Context, address string, trust audit.Trust, deep bool,
) (core.SnapshotReport, error) {
	file, err := bucket.OpenFile(ctx, address)
	if err != nil {
		return core.SnapshotReport{}, err
	}
	defer func() { _ = file.Close() }() // only read
	report, err := s.Repository.Verify(ctx, file, trust, deep)
	report.File = address
	return report, err
}

// Drill restores the newest snapshot at an address into a scratch directory, and writes a record with the result.
func (s *Service) Drill(
	ctx context.Context, meta core.Meta, address string, keys []string,
) (core.SnapshotReport, error) {
	trust, err := s.trust(keys)
	if err != nil {
		return core.SnapshotReport{}, err
	}
	file, report, err := s.Repository.Drill(ctx, address, s.Cluster, trust)
	report.File = file.Name
	if ctx.Err() == nil && !errors.Is(err, snapshotfile.ErrEncrypted) { // otherwise nothing was tested
		if failed := s.noteDrill(ctx, meta, address, &report, err); failed != nil {
			report.Unrecorded = failed.Error()
		}
	}
	return report, err
}

// noteLimit is the timeout for recording a drill, because drills must work without a leader.
const noteLimit = 10 * time.Second

// noteDrill records the result of a drill in the log.
func (s *Service) noteDrill(
	ctx context.Context, meta core.Meta, address string, report *core.SnapshotReport, failure error,
) error {
	place, err := url.Parse(address)
	if err != nil || bucket.CheckAddress(address) != nil {
		return nil // there was no drill, because the address is invalid
	}
	ctx, cancel := context.WithTimeout(ctx, noteLimit)
	defer cancel()
	drill := core.Drill{
		Format: core.Format, At: s.Repository.Maker.Now().UTC().Round(0), Place: place.Redacted(), File: report.File,
		Records: report.Records, Took: report.Took,
	}
	if failure != nil {
		drill.Failure = failure.Error()
	}
	_, err = s.State.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckLevel(tx, "a record of a drill", core.LevelPolicies); err != nil {
			return err
		}
		state.Drills.Put(tx, core.DrillObject, drill)
		return nil
	})
	return err
}

// Schedule creates or changes a schedule.
func (s *Service) Schedule(ctx context.Context, meta core.Meta, want core.Schedule) (core.Receipt, error) {
	if err := core.CheckName("schedule", want.Name); err != nil {
		return core.Receipt{}, err
	}
	if want.Every.Std() < shortestEvery {
		return core.Receipt{}, core.Errorf(core.CodeInvalid, "schedule %q: every %s is too often, at least %s is needed",
			want.Name, want.Every, shortestEvery)
	}
	if want.Keep < 0 || want.KeepFor < 0 {
		return core.Receipt{}, core.Errorf(core.CodeInvalid, "schedule %q: the retention cannot be negative", want.Name)
	}
	if err := bucket.CheckAddress(want.URL); err != nil {
		return core.Receipt{}, err
	}
	return s.State.Update(ctx, meta, func(tx *state.Tx) error {
		if err := checkAccepted(tx, &want); err != nil {
			return err
		}
		if err := checkEncrypt(tx, &want); err != nil {
			return err
		}
		if want.Volumes {
			if err := state.CheckLevel(tx, "a schedule with volumes", core.LevelDelivery); err != nil {
				return err
			}
		}
		old, _ := state.Schedules.Get(tx, want.Name)
		want.Format, want.Last, want.Failing = core.Format, old.Last, old.Failing // only a snapshot ends a failure
		state.Schedules.Put(tx, want.Name, want)
		return nil
	})
}

// checkEncrypt needs the level, because an older leader would write the files of the schedule unencrypted.
func checkEncrypt(r state.Reader, schedule *core.Schedule) error {
	if !schedule.Encrypt {
		return nil
	}
	if _, err := Recipient(r); err != nil {
		return err
	}
	return state.CheckLevel(r, "a schedule that encrypts", core.LevelResilience)
}

// checkAccepted checks the volumes that the snapshots of a schedule may lack.
func checkAccepted(r state.Reader, schedule *core.Schedule) error {
	if schedule.Accepted == nil {
		return nil
	}
	if !schedule.Volumes {
		return core.Errorf(core.CodeInvalid, "schedule %q accepts missing volumes, but includes no volumes",
			schedule.Name).WithHint("add -volumes")
	}
	for _, id := range schedule.Accepted.Volumes {
		if service, name, _ := strings.Cut(id, "/"); service == "" || name == "" {
			return core.Errorf(core.CodeInvalid, "schedule %q: %q is not a valid volume (example: db/data)", schedule.Name, id)
		}
	}
	return state.CheckLevel(r, "a schedule that accepts missing volumes", core.LevelGuards)
}

// Unschedule deletes a schedule. Its snapshots stay.
func (s *Service) Unschedule(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return s.State.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := state.Schedules.Find(tx, name); err != nil {
			return err
		}
		state.Schedules.Delete(tx, name)
		return nil
	})
}
