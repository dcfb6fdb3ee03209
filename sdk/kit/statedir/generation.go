package statedir

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// generations has the highest known generation of each cluster.
type generations map[string]uint64

// raising protects the file.
var raising sync.Mutex

// RaiseGeneration records the cluster's generation. If it is lower than before, the daemon has been restored from an
// old state, and the error is sdk.Conflict. A driver calls it in every Configure, before it changes anything. A
// damaged file is set aside, and the record begins anew.
func RaiseGeneration(dir, cluster string, generation uint64) error {
	raising.Lock()
	defer raising.Unlock()
	seen, err := readGenerations(dir)
	if err != nil {
		return err
	}
	highest, known := seen[cluster]
	if len(seen) == 0 {
		highest, err = earlierGeneration(dir)
		if err != nil {
			return err
		}
	}
	if generation < highest {
		return sdk.Conflict("generation %d of cluster %s is older than the known generation %d", generation, cluster, highest)
	}
	if known && generation == highest {
		return nil
	}
	seen[cluster] = generation
	return durable.Explain(durable.WriteJSON(generationsFile(dir), seen), dir)
}

// Clusters returns the sorted ids of all clusters that the target was ever configured for. The backend may still have
// their instances.
func Clusters(dir string) ([]string, error) {
	seen, err := readGenerations(dir)
	return slices.Sorted(maps.Keys(seen)), err
}

func generationsFile(dir string) string { return filepath.Join(dir, "generations.json") }

func readGenerations(dir string) (generations, error) {
	if _, err := SetAsideIfDamaged(generationsFile(dir)); err != nil {
		return nil, err
	}
	seen := generations{}
	err := durable.ReadJSON(generationsFile(dir), &seen)
	if errors.Is(err, fs.ErrNotExist) {
		return seen, nil
	}
	return seen, err
}

// earlierGeneration reads the file of drivers that are older than this package. It has one number for all clusters.
func earlierGeneration(dir string) (number uint64, err error) {
	path := filepath.Join(dir, "generation")
	if _, err := SetAsideIfDamaged(path); err != nil {
		return 0, err
	}
	err = durable.ReadJSON(path, &number)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return number, err
}
