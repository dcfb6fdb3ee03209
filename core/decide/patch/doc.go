// Package patch decides which newer versions replace artifacts, and when: which versions a rule allows, and which
// instances are too old. It is pure: it uses neither network, files nor the clock.
package patch

// Principal is the principal of automatic replacements.
const Principal = "patcher"
