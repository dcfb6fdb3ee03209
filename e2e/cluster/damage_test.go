package cluster

import (
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/storemark"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

var (
	damageSeed  = flag.Uint64("damage-seed", 1, "chooses the damages of TestEveryDamageHasAWayOut")
	damageCount = flag.Int("damage-count", 5, "the number of damages for each kind of node and top folder; 0: all")
	damageMatch = flag.String("damage-match", "", "only damages such as 'cut store/state.db' that match this")
)

// damage is one way to damage one path of a data directory. The path is a pattern, because some names are random.
type damage struct{ way, path string }

func (d damage) String() string { return d.way + " " + d.path }

func (d damage) isOfVolumes() bool {
	return d.path == "volumes" || strings.HasPrefix(d.path, "volumes/")
}

// randomName matches the names of instances, digests, and files of Raft's log, and the node and the slot of a copy.
var randomName = regexp.MustCompile(`[^/]*(db-[a-z0-9]{8}|[0-9a-f]{12}|change-[A-Z0-9]{26})[^/.]*|\bn[123]\b|\b[ab]\b`)

// damagesOf lists each way to damage each file and folder.
func damagesOf(t *testing.T, dataDir string) (all []damage) {
	harness.FailOn(t, filepath.WalkDir(dataDir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dataDir {
			return nil //nolint:nilerr // the daemon runs, and deletes files
		}
		path = randomName.ReplaceAllString(strings.TrimPrefix(path, dataDir+"/"), "*")
		path = strings.Replace(path, "volumes/db/data/1", volumeFolder, 1)
		switch {
		case entry.IsDir():
			all = append(all, damage{"deleted", path}, damage{"older", path})
		case entry.Type().IsRegular():
			all = append(all, damage{"deleted", path}, damage{"older", path}, damage{"cut", path}, damage{"zeroed", path})
		}
		return nil
	}))
	slices.SortFunc(all, func(a, b damage) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(all)
}

// inflict kills the daemon of a node, and damages its data directory. Its instances go on, unless the damage is to
// their drivers, or the disk of the volumes is reverted. prepare runs when db has all its rows.
func (s *ledgerSite) inflict(d damage, prepare func()) {
	n, old := s.nodes[s.at], filepath.Join(s.dir, "old")
	if d.way == "older" {
		harness.FailOn(s.T, n.Kill())
		s.must(s.at, "rm -rf old; cp -a "+n.DataDir()+" old || test -d old") // the drivers change files meanwhile
		s.heal()
		s.must(s.at, "instar service restart db")
	}
	s.addRow()
	prepare()
	harness.FailOn(s.T, n.Kill())

	// A driver reads its files only when it starts.
	isReverted := d.isOfVolumes() && d.way == "older"
	if strings.HasPrefix(d.path, "drivers") || isReverted {
		harness.FailOn(s.T, s.hosts.Vanish(s.Context(), s.at+1))
	}

	paths, err := filepath.Glob(filepath.Join(n.DataDir(), d.path))
	harness.FailOn(s.T, err)
	for _, path := range paths {
		if d.way == "deleted" || d.way == "older" {
			harness.FailOn(s.T, os.RemoveAll(path))
		} else {
			spoil(s.T, path, d.way)
		}

		if former := old + strings.TrimPrefix(path, n.DataDir()); d.way == "older" && harness.Exists(former) {
			harness.Execute(s.T, "cp", "-a", former, path)
		}
	}
}

// spoil cuts a file in the middle of its content, or overwrites the second third of that with zeros.
func spoil(t *testing.T, path, way string) {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return
	}
	data, err := os.ReadFile(path)
	harness.FailOn(t, err)

	used := len(strings.TrimRight(string(data), "\x00")) // some files are allocated in advance
	if way == "cut" {
		data = data[:used/2]
	} else {
		clear(data[used/3 : used*2/3])
	}

	// A running program cannot be written to.
	info, err := os.Stat(path)
	harness.FailOn(t, err)
	harness.FailOn(t, os.WriteFile(path+".spoilt", data, info.Mode()))
	harness.FailOn(t, os.Rename(path+".spoilt", path))
}

// elect restarts leaders until n1 leads, or until it does not.
func (s *ledgerSite) elect(isFirst bool) {
	for {
		var leader string
		waittest.Until(s, "there is a leader", func() bool {
			status, _ := s.nodes[0].API.ClusterStatus(s.Context()) // it is asked again
			leader = status.Leader
			return leader != ""
		})
		if (leader == "n1") == isFirst {
			return
		}
		harness.FailOn(s.T, s.nodes[leader[1]-'1'].Restart(s.Context()))
	}
}

// siteKind is a kind of node whose data directory is damaged.
type siteKind struct {
	name    string
	size    int
	volume  string
	takes   func(damage) bool
	begin   func(*ledgerSite) // before each damage; nil: nothing
	prepare func(*ledgerSite) // see inflict; nil: nothing
	check   func(*ledgerSite) // after each damage; nil: nothing
}

var siteKinds = slices.Concat([]siteKind{
	{name: "single", size: 1, volume: onFirstNode, takes: sparesVolumes},
	{name: "leader", size: 3, volume: onFirstNode, takes: sparesVolumes, prepare: func(s *ledgerSite) { s.elect(true) }},
	{
		name: "follower", size: 3, volume: onFirstNode, takes: sparesVolumes,
		prepare: func(s *ledgerSite) { s.elect(false) },
	},
}, volumeSiteKinds)

func sparesVolumes(d damage) bool { return !d.isOfVolumes() }

func (s *ledgerSite) run(step func(*ledgerSite)) {
	if step != nil {
		step(s)
	}
}

// One file or folder of a node is damaged, and the operator types only what instard and the status advise. Then a
// client finds all rows, the volume has never had two writers, all nodes have one root, and the status has no
// problem.
func TestEveryDamageHasAWayOut(t *testing.T) {
	soak.Only(t)
	for _, kind := range siteKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			var todo []damage
			for first := true; first || len(todo) > 0; first = false {
				// One site takes one damage after the other. Only a failure needs a new one.
				t.Run("site", func(t *testing.T) {
					s := newLedgerSite(t, kind.size, kind.volume)
					if first {
						s.run(kind.begin)
						all := damagesOf(t, s.nodes[s.at].DataDir())
						todo = chooseDamages(slices.DeleteFunc(all, func(d damage) bool { return !kind.takes(d) }), kind.name)
					}
					for len(todo) > 0 {
						d := todo[0]
						todo = todo[1:]
						t.Log("damage:", d)
						s.run(kind.begin)
						s.inflict(d, func() { s.run(kind.prepare) })
						s.heal()
						s.run(kind.check)
					}
				})
			}
		})
	}
}

func chooseDamages(all []damage, kind string) []damage {
	pattern := regexp.MustCompile(*damageMatch)
	all = slices.DeleteFunc(all, func(d damage) bool { return !pattern.MatchString(d.String()) })
	random := rand.New(rand.NewPCG(*damageSeed, uint64(len(kind)+int(kind[0]))))
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if *damageCount == 0 {
		return all
	}

	// Most files are those of drivers, so each folder at the top gets its own share.
	taken := map[string]int{}
	return slices.DeleteFunc(all, func(d damage) bool {
		folder, _, isInFolder := strings.Cut(d.path, "/")
		if !isInFolder {
			folder = "."
		}
		taken[folder]++
		return taken[folder] > *damageCount
	})
}

// A standalone node without its store founds no second cluster, whose first apply would start a second writer.
func TestLostStore(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newLedgerSite(t, 1, onFirstNode)
	for _, snapshot := range []string{"before.instar", ""} {
		s.snapshot = snapshot
		if snapshot != "" {
			s.must(0, "instar snapshot save "+snapshot)
		}
		s.inflict(damage{"deleted", "store"}, func() {})
		if err := s.nodes[0].Start(t.Context()); err == nil {
			t.Fatal("instard has started without its store")
		}
		s.heal()
	}
}

// The store of a standalone node goes back to a time before a revocation, and before the instance that runs.
func TestOlderStore(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newLedgerSite(t, 1, onFirstNode)
	s.must(0, "instar token create kept -role admin -q >kept")
	for _, snapshot := range []string{"", "before.instar"} {
		s.snapshot = snapshot
		s.must(0, "instar token create former -role admin -q >former; instar snapshot save before.instar.new")
		s.must(0, "mv before.instar.new before.instar")
		s.inflict(damage{"older", "store"}, func() {
			s.must(0, "instar token revoke token:former")
			waittest.Until(t, "the mark has the revocation", func() bool {
				changes := storemark.Read(s.nodes[0].DataDir()).Changes
				return len(changes) > 0 && changes[len(changes)-1].Revocation
			})
		})

		for range 2 { // a refused start must not bring the store up to its mark
			if err := s.nodes[0].Start(t.Context()); err == nil || !strings.Contains(s.nodes[0].Log(2), "token:former") {
				t.Fatalf("instard does not name the lost revocation: %v\n%s", err, s.nodes[0].Log(2))
			}
		}
		s.heal()
		s.must(0, "INSTAR_TOKEN_FILE=kept instar whoami; ! INSTAR_TOKEN_FILE=former instar whoami")
	}
}

// n3 is off while a token is revoked. n2 returns with an old disk, and continues with n3. Then n1 returns.
func TestForkedVoterComesBackWithItsVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newLedgerSite(t, 3, onFirstNode)
	n1 := s.nodes[0]
	n2 := s.nodes[1]
	n3 := s.nodes[2]
	s.must(0, "instar token create former -role admin -q >token")
	const asFormer = "INSTAR_TOKEN_FILE=token instar whoami"
	waittest.For(t, "all nodes have the token", func() error { return s.checkWell(0) })

	harness.FailOn(t, n3.Kill())
	harness.FailOn(t, n2.Kill())
	s.must(1, "cp -a n2/store old")
	harness.FailOn(t, n2.Start(t.Context()))
	s.must(0, "instar token revoke token:former")
	harness.FailOn(t, n1.Stop(t.Context())) // after a kill, it might not know that its last entry was committed
	harness.FailOn(t, n2.Kill())

	s.must(1, "rm -r n2/store; mv old n2/store")
	harness.FailOn(t, n2.StartAgain(t.Context()))
	harness.FailOn(t, n3.Start(t.Context()))
	harness.FailOn(t, n2.AwaitReady(t.Context()))
	s.must(2, asFormer)

	_ = n1.StartAgain(t.Context()) // it may end before it answers
	waittest.Until(t, "n1 has stopped", func() bool { return !n1.Running() })
	var forked core.Risk
	waittest.For(t, "the status names n1", func() error {
		status, err := n3.API.Status(t.Context())
		i := slices.IndexFunc(status.Risks, func(r core.Risk) bool { return r.Code == core.ProblemLogForked })
		if i < 0 {
			return fmt.Errorf("%+v, %w", status.Risks, err)
		}
		forked = status.Risks[i]
		return nil
	})
	t.Logf("%s\n%s", forked.Message, forked.Hint)

	s.follow(2, forked.Hint)
	s.heal()
	for at := range s.nodes {
		if out, err := s.try(at, asFormer); err == nil {
			t.Errorf("n%d admits the revoked token:\n%s", at+1, out)
		}
	}
}
