// Package receiver sends records and signed tree heads of the audit log to systems outside of the cluster: a syslog
// server, a webhook, a bucket or a directory. DESIGN.md explains how each of them confirms what it has received.
package receiver
