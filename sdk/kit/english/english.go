// Package english writes plurals and lists for messages. Its functions are pure.
package english

import (
	"slices"
	"strconv"
	"strings"
)

// Integer is the type of a count.
type Integer interface {
	~int | ~int32 | ~int64 | ~uint | ~uint32 | ~uint64
}

// Plural returns one if n is 1, and otherwise many.
func Plural[N Integer](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Count returns "1 instance" or "3 instances". Use CountOf if the plural is not the noun with an s.
func Count[N Integer](n N, noun string) string { return CountOf(n, noun, noun+"s") }

// CountOf returns "1 policy" or "3 policies", "1 node is" or "3 nodes are".
func CountOf[N Integer](n N, one, many string) string {
	return strconv.FormatInt(int64(n), 10) + " " + Plural(n, one, many)
}

// And returns "", "a", "a and b" or "a, b and c".
func And(items []string) string { return join(items, " and ") }

// Or returns "", "a", "a or b" or "a, b or c".
func Or(items []string) string { return join(items, " or ") }

func join(items []string, beforeLast string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:last], ", ") + beforeLast + items[last]
}

// Some returns "a, b, c", or "a, b, c and 4 more" if there are more items than most.
func Some(items []string, most int) string {
	if len(items) <= most {
		return strings.Join(items, ", ")
	}
	return strings.Join(items[:most], ", ") + " " + andMore(len(items)-most)
}

// Shorten replaces all but the first most items with one item such as "and 4 more". It is Some for lists with another
// separator, or with one item on each line. It does not change its argument.
func Shorten(items []string, most int) []string {
	if len(items) <= most {
		return items
	}
	return append(slices.Clip(items[:most]), andMore(len(items)-most))
}

func andMore(n int) string { return "and " + strconv.Itoa(n) + " more" }
