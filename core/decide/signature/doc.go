// Package signature reads signatures of artifacts in the formats of cosign, and checks whether a key has made them. It
// needs no network, so the same signature always gives the same result.
//
// Signatures by certificates (keyless) never count, because only other services can tell whether they are valid.
package signature
