// Package ca is a cluster's certificate authority: an ECDSA P-256 key, which every TLS stack supports, and a
// self-signed certificate. A critical name constraint on the host of URIs limits it to certificates of its own cluster.
// It may sign no other CA.
//
// Certificate and key are in one PEM file, so that they are replaced together. Only voters have the file, and the store
// never has the key.
package ca
