package main

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

// job is a long test, or a step of .ci/soak that runs as a whole.
type job struct {
	folder string       // such as e2e/volumes; of a step, its name
	test   catalog.Test // zero for a step, and for all tests of a folder
	source string       // the text of the test's file
	suite  string       // of Debian, whose rsync, restic, btrfs and keepalived it gets; "": those of the machine
	round  int          // of `make test-repeated`, which runs all short tests of the folder; 0 otherwise

	addsRace   bool // the test has the race detector only because of `make soak RACE=1`
	isAlone    bool // nothing runs beside it
	takesHours bool // with its like; `make test-changed` leaves it out
}

// steps are the jobs that are not one test.
var steps = []job{
	{folder: "plugins/ec2"},
	{folder: "plugins/kubernetes"},
	{folder: "plugins/libvirt"},
	{folder: "plugins/metrics"},
	{folder: "plugins/scanner"},
	{folder: "benchmarks", takesHours: true},
}

// These select the tests of what drives rsync, restic, btrfs and keepalived. They run again with another Debian's.
var (
	drivingFolders = regexp.MustCompile(`^(core/platform/(transfer|restic|btrfs|volumedir)|` +
		`core/node/(hostcheck|volumes)|plugins/traffic/keepalived)(/|$)`)
	drivingTests = regexp.MustCompile(`Backup|VolumeMove|VolumeCopies|PostgresLoses|^TestAddress`)
)

func (j job) String() string {
	if j.round > 0 {
		return fmt.Sprintf("%s #%d", j.folder, j.round)
	}
	if j.addsRace {
		return fmt.Sprintf("%s %s (race)", j.folder, j.test.Name)
	}
	if j.suite != "" {
		return fmt.Sprintf("%s %s (%s)", j.folder, cmp.Or(j.test.Name, "as a whole"), j.suite)
	}
	return strings.TrimSpace(j.folder + " " + j.test.Name)
}

func (j job) isStep() bool { return j.test.Name == "" && j.suite == "" && j.round == 0 }

// stem returns the name of the test's file without _test.go.
func (j job) stem() string { return strings.TrimSuffix(path.Base(j.test.File), "_test.go") }

// parts returns the names that select the job in `make soak PART=NAME`.
func (j job) parts() []string {
	top, below, _ := strings.Cut(j.folder, "/")
	switch {
	case j.suite != "":
		return []string{"debian"}
	case j.test.Kind == catalog.Host:
		return []string{"host", "host-" + j.stem()}
	case strings.HasPrefix(j.folder, "e2e/demo"):
		return []string{"demos"}
	case top == "e2e":
		return []string{strings.TrimPrefix(below, "lib/")}
	case top == "plugins" || j.isStep():
		return []string{top}
	}
	return []string{"packages"}
}

// findJobs returns the long tests of some folders, the tests that run again with a suite of Debian, and the steps.
func findJobs(folders []string, suite string) ([]job, error) {
	var jobs []job
	for _, folder := range folders {
		folder = path.Clean(folder)
		tests, err := catalog.Read(folder)
		if err != nil {
			return nil, err
		}

		for _, test := range tests {
			if !slices.Contains([]catalog.Kind{catalog.Plain, catalog.Raced, catalog.Host}, test.Kind) {
				continue
			}
			source, err := os.ReadFile(test.File)
			if err != nil {
				return nil, err
			}

			jobs = append(jobs, job{
				folder: folder, test: test, source: string(source),
				isAlone: test.IsAlone, takesHours: test.Kind == catalog.Host,
			})
		}
		jobs = append(jobs, jobsOfDebian(folder, tests, suite)...)
	}
	return append(jobs, steps...), nil
}

// jobsOfDebian returns a job for a whole package that drives one of those programs, or for each such test of a subject.
func jobsOfDebian(folder string, tests []catalog.Test, suite string) []job {
	if drivingFolders.MatchString(folder) {
		return []job{{folder: folder, suite: suite, takesHours: true}}
	}

	main, _ := os.ReadFile(path.Join(folder, "main_test.go")) // most folders have none
	if !strings.Contains(string(main), "harness.Main(m)") {
		return nil
	}

	var jobs []job
	for _, test := range tests {
		if drivingTests.MatchString(test.Name) {
			test.Kind = catalog.Plain
			jobs = append(jobs, job{folder: folder, test: test, suite: suite, isAlone: test.IsAlone, takesHours: true})
		}
	}
	return jobs
}

// withRaceDetector returns the jobs that can have the race detector, and gives it to them. They have names of their
// own, so that a pass with it and a pass without it do not count for each other.
func withRaceDetector(jobs []job) []job {
	var raced []job
	for _, j := range jobs {
		if j.test.Kind == catalog.Plain && j.suite == "" {
			j.test.Kind, j.addsRace = catalog.Raced, true
		}
		if j.test.Kind == catalog.Raced {
			raced = append(raced, j)
		}
	}
	return raced
}

// ofParts returns the jobs that belong to one of the parts, or have that test's name. Without a part, it returns all.
func ofParts(jobs []job, parts []string) ([]job, error) {
	if len(parts) == 0 {
		return jobs, nil
	}

	var known, tests []string
	var chosen []job
	for _, j := range jobs {
		known, tests = append(known, j.parts()...), append(tests, j.test.Name)
		isNamed := func(part string) bool {
			isItsTest := part == j.test.Name && j.suite == ""
			return isItsTest || slices.Contains(j.parts(), part)
		}
		if slices.ContainsFunc(parts, isNamed) {
			chosen = append(chosen, j)
		}
	}

	slices.Sort(known)
	for _, part := range parts {
		if !slices.Contains(known, part) && !slices.Contains(tests, part) {
			return nil, fmt.Errorf("no part or long test is named %q; the parts are: %s", part,
				strings.Join(slices.Compact(known), " "))
		}
	}
	return chosen, nil
}
