// Package spec reads declarations in HCL into the types of core, and reports errors with file and line.
//
// A declaration passes these functions:
//
//	Load        files, directories or standard input → Sources (parsed, nothing evaluated)
//	Evaluate    Sources and variables → core.Set, normalised and checked (the client does this)
//	Admit       a core.Set that came over the API → the same, normalised and checked again (the server)
//	Diff        two core.Specs → the changes, in the terms of a declaration
//
// Evaluate and Admit share Normalise and the checks of Validate. So a server accepts what a client accepts, and both
// compute the same digest.
//
// The daemon's own configuration uses Load, Sources.Body, DecodeBody, Functions and Format.
package spec
