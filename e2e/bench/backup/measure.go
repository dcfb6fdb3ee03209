package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/seaweed"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// side is instar, or restic by itself. Its functions return the time that counts.
type side struct {
	name            string
	backup, restore func(ctx context.Context, repository string) (time.Duration, error)
	repository      string
	samples         samples
}

func (d *side) note(metric string, value float64) {
	d.samples[metric] = append(d.samples[metric], value)
	fmt.Fprintf(os.Stderr, "%s, %s: %.2f\n", d.name, metric, value)
}

// measure runs everything on one store.
func measure(ctx context.Context, s *site, store string, o options) (ours, theirs samples, err error) {
	place := s.file("store")
	if err := errors.Join(os.RemoveAll(place), os.Mkdir(place, 0o700)); err != nil {
		return nil, nil, err
	}
	if store == "s3" {
		server, err := seaweed.Start(ctx, place)
		if err != nil {
			return nil, nil, err
		}
		defer server.Close()
		place = "s3:" + server.Endpoint + "/backups"
	} else if store != "directory" {
		return nil, nil, errors.New("the stores are directory and s3")
	}
	instar := &side{name: "instar", backup: s.backUp, restore: s.restore, samples: samples{}}
	restic := &side{name: "restic", backup: s.backUpBare, restore: s.restoreBare, samples: samples{}}
	if o.onlyDrill {
		instar.repository = place + "/instar"
		return instar.samples, nil, measureOnlySite(ctx, s, instar, o.rounds)
	}

	sides := []*side{instar, restic}
	for round := range o.rounds {
		instar.repository, restic.repository = fmt.Sprint(place, "/instar", round), fmt.Sprint(place, "/restic", round)
		if err := s.initRepositories(ctx, instar.repository, restic.repository); err != nil {
			return nil, nil, err
		}
		if err := runRound(ctx, sides); err != nil {
			return nil, nil, err
		}
		slices.Reverse(sides)
	}
	if err := measureSecond(ctx, s, sides); err != nil {
		return nil, nil, err
	}
	return instar.samples, restic.samples, measureSite(ctx, s, instar)
}

func runRound(ctx context.Context, sides []*side) error {
	for _, metric := range []string{backupTime, restoreTime} {
		for _, d := range sides {
			run := d.backup
			if metric == restoreTime {
				run = d.restore
			}
			syscall.Sync()
			took, err := run(ctx, d.repository)
			if err != nil {
				return err
			}
			d.note(metric, took.Seconds())
		}
	}
	return nil
}

func measureSecond(ctx context.Context, s *site, sides []*side) error {
	if err := s.replaceRows(ctx, s.rows/20); err != nil {
		return err
	}
	for _, d := range sides {
		before, err := s.storedMiB(ctx, d.repository)
		if err != nil {
			return err
		}
		if _, err := d.backup(ctx, d.repository); err != nil {
			return err
		}
		after, err := s.storedMiB(ctx, d.repository)
		if err != nil {
			return err
		}
		d.note(secondSize, after-before)
	}
	return nil
}

// initRepositories makes two repositories that cut files at the same places.
func (s *site) initRepositories(ctx context.Context, ours, theirs string) error {
	if err := s.instar(ctx, append([]string{"backup", "init", ours}, s.access()...)...); err != nil {
		return err
	}
	_, err := s.restic(ctx, theirs, "init", "--copy-chunker-params", "--from-repo", ours,
		"--from-password-file", s.file("password"))
	return err
}

func (s *site) storedMiB(ctx context.Context, repository string) (float64, error) {
	var stats struct {
		Size float64 `json:"total_size"`
	}
	out, err := s.restic(ctx, repository, "stats", "--json", "--mode", "raw-data")
	if err == nil {
		err = json.Unmarshal(out, &stats)
	}
	return stats.Size / (1 << 20), err
}

func (s *site) backUp(ctx context.Context, _ string) (time.Duration, error) {
	health, err := s.node.API.Health(ctx)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	saved := make(chan time.Time, 1)
	go func() {
		for event, err := range s.node.API.Watch(ctx, client.Watch{After: health.Seq}) {
			var snapshot core.VolumeSnapshot
			if err == nil && event.Kind == core.KindVolumeSnapshot && json.Unmarshal(event.Object, &snapshot) == nil &&
				snapshot.State == core.VolumeSaved {
				saved <- time.Now()
				return
			}
		}
	}()
	if err := s.instar(ctx, "backup", "create"); err != nil {
		return 0, err
	}
	if len(saved) == 0 {
		return 0, errors.New("the backup has taken no snapshot")
	}
	return time.Since(<-saved), nil
}

// backUpBare reads the volume itself. The database is idle, so a snapshot has the same files.
func (s *site) backUpBare(ctx context.Context, repository string) (time.Duration, error) {
	began := time.Now()
	_, err := s.restic(ctx, repository, "backup", filepath.Join(s.node.DataDir(), "volumes/db/data"))
	return time.Since(began), err
}

func (s *site) restore(ctx context.Context, _ string) (time.Duration, error) {
	began := time.Now()
	if err := s.instar(ctx, "backup", "restore", "db", "-as", "copy", "-yes"); err != nil {
		return 0, err
	}
	took, err := time.Since(began), s.instar(ctx, "volume", "remove", "copy/data", "-yes")
	for ; err == nil; err = retry.Pause(ctx, 100*time.Millisecond) { // the deletion must not slow the other side down
		if left, _ := filepath.Glob(filepath.Join(s.node.DataDir(), "volumes/copy/data/*")); len(left) == 0 {
			break
		}
	}
	return took, err
}

func (s *site) restoreBare(ctx context.Context, repository string) (time.Duration, error) {
	began := time.Now()
	_, err := s.restic(ctx, repository, "restore", "latest", "--target", s.file("copy"))
	syscall.Sync()
	return time.Since(began), errors.Join(err, os.RemoveAll(s.file("copy")))
}
