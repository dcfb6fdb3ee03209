package main

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

// job is a long test, or a step of .ci/soak that runs as a whole.
type job struct {
	folder string       // such as e2e/volumes; of a step, its name
	test   catalog.Test // zero for a step
	source string       // the text of the test's file

	isAlone    bool // nothing runs beside it
	takesHours bool // with its like; `make test-changed` leaves it out
}

// steps are the jobs that are not one test.
var steps = []job{
	{folder: "plugins/ec2", isAlone: true},
	{folder: "plugins/kubernetes", isAlone: true},
	{folder: "plugins/libvirt", isAlone: true},
	{folder: "plugins/metrics", isAlone: true},
	{folder: "plugins/scanner", isAlone: true},
	{folder: "debian", isAlone: true, takesHours: true},
	{folder: "benchmarks", isAlone: true, takesHours: true},
}

func (j job) String() string { return strings.TrimSpace(j.folder + " " + j.test.Name) }

func (j job) isStep() bool { return j.test.Name == "" }

// stem returns the name of the test's file without _test.go.
func (j job) stem() string { return strings.TrimSuffix(path.Base(j.test.File), "_test.go") }

// parts returns the names that select the job in `make soak PART=NAME`.
func (j job) parts() []string {
	top, below, _ := strings.Cut(j.folder, "/")
	switch {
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

// findJobs returns the long tests of some folders, and the steps.
func findJobs(folders []string) ([]job, error) {
	var jobs []job
	for _, folder := range folders {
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

			isHost := test.Kind == catalog.Host // its guests need all cores
			jobs = append(jobs, job{
				folder: path.Clean(folder), test: test, source: string(source),
				isAlone: isHost || !test.IsParallel, takesHours: isHost,
			})
		}
	}
	return append(jobs, steps...), nil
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
		isNamed := func(part string) bool { return part == j.test.Name || slices.Contains(j.parts(), part) }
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
