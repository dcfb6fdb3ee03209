// Package volumedirtest has what the tests of copies of volumes share: a comparison of two trees, the changes that a
// copy can miss, and random changes.
package volumedirtest
