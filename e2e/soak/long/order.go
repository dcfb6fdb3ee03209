package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
)

// unrelated is the distance between a file and a test that it does not concern.
const unrelated = math.MaxInt

// rank is the place of a job in the order of `make test-changed`.
type rank struct {
	age      int    // the index of the newest change that concerns it
	distance int    // from the nearest file of that change
	lot      string // decides between equals; it turns with the version
}

// sortByChanges puts the jobs first that the newest change concerns, then those of the change before it, and so on.
// The rest follows in an order that differs for each version, so all get their turn.
func sortByChanges(jobs []job, changes []change, version string) {
	ranks := map[string]rank{}
	for _, j := range jobs {
		r := rankOf(j, changes)
		r.lot = fmt.Sprintf("%x", sha256.Sum256([]byte(version+j.String())))
		ranks[j.String()] = r
	}

	slices.SortFunc(jobs, func(a, b job) int {
		x, y := ranks[a.String()], ranks[b.String()]
		return cmp.Or(cmp.Compare(x.age, y.age), cmp.Compare(x.distance, y.distance), cmp.Compare(x.lot, y.lot))
	})
}

func rankOf(j job, changes []change) rank {
	for age, files := range changes {
		nearest := unrelated
		for _, file := range files {
			nearest = min(nearest, distance(file, j))
		}
		if nearest != unrelated {
			return rank{age: age, distance: nearest}
		}
	}
	return rank{age: len(changes)}
}

// distance says how directly a job tests a file. 0 is the test's own file, or a page or declaration that it names.
func distance(file string, j job) int {
	isGo := path.Ext(file) == ".go"
	if file == j.test.File {
		return 0
	}
	if !isGo && isNamedIn(file, j.source) {
		return 0
	}

	at := slices.IndexFunc(testsOf(file), func(pattern string) bool { return matches(pattern, j) })
	switch {
	case at < 0:
		return unrelated
	case sharesWord(strings.TrimSuffix(path.Base(file), path.Ext(file)), j):
		return 3*at + 1
	case sharesWord(path.Base(path.Dir(file)), j):
		return 3*at + 2
	}
	return 3*at + 3
}

// isNamedIn reports whether a source has a string that ends with the file's name, and mentions its folder.
func isNamedIn(file, source string) bool {
	return strings.Contains(source, path.Base(file)+`"`) && strings.Contains(source, path.Base(path.Dir(file)))
}

// matches reports whether a pattern selects a job. It is a folder, FOLDER/TEST, or FOLDER/STEM for the files
// STEM_test.go, which may have a *.
func matches(pattern string, j job) bool {
	isFile, _ := path.Match(pattern, j.folder+"/"+j.stem()) // a test checks the patterns
	return pattern == j.folder || pattern == j.folder+"/"+j.test.Name || isFile
}

// sharesWord reports whether the name of a test or of its file has a word of a name such as snapshot_freeze.
func sharesWord(words string, j job) bool {
	name := strings.ToLower(j.stem() + " " + j.test.Name)
	return slices.ContainsFunc(strings.Split(words, "_"), func(word string) bool {
		return len(word) > len("test") && strings.Contains(name, word)
	})
}
