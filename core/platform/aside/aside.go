// Package aside has the words and commands with which hints set data aside. No hint deletes anything (I15).
package aside

import (
	"regexp"
	"strings"
	"time"
)

// NewDataDir ends each hint that asks for another data directory, because an operator may otherwise delete the old one.
const NewDataDir = "a new data directory (move the old one aside, and keep it: it has the volumes of that node)"

// Move returns the command that renames a file or folder of a data directory. Its suffix says why, and when.
func Move(path, why string) string {
	return "mv " + Quote(path) + " " + Quote(path+"."+why+"-"+time.Now().UTC().Format("20060102T150405"))
}

var plainPath = regexp.MustCompile(`^[\w./-]+$`)

// Quote returns a path as one word of a shell.
func Quote(path string) string {
	if plainPath.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
