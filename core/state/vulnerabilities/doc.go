// Package vulnerabilities interprets the findings in the store: which services are vulnerable, since when, until when
// they must be patched, and what is unknown. Status, metrics, policies and the API use it, so that they agree. It is
// pure: the caller passes the time.
package vulnerabilities
