package english_test

import (
	"fmt"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
)

func ExampleCount() {
	for n := range 3 {
		fmt.Println(english.Count(n, "instance"), english.Plural(n, "breaks", "break"),
			english.CountOf(n, "policy", "policies"))
	}
	// Output:
	// 0 instances break 0 policies
	// 1 instance breaks 1 policy
	// 2 instances break 2 policies
}

func ExampleAnd() {
	names := []string{"a", "b", "c"}
	for n := range 4 {
		fmt.Printf("%q %q\n", english.And(names[:n]), english.Or(names[:n]))
	}
	// Output:
	// "" ""
	// "a" "a"
	// "a and b" "a or b"
	// "a, b and c" "a, b or c"
}

func ExampleSome() {
	names := []string{"a", "b", "c", "d"}
	fmt.Println(english.Some(names, 2))
	fmt.Println(strings.Join(english.Shorten(names, 2), "; "))
	fmt.Println(english.Some(names, 4))
	fmt.Println(english.Shorten(names, 4))
	// Output:
	// a, b and 2 more
	// a; b; and 2 more
	// a, b, c, d
	// [a b c d]
}
