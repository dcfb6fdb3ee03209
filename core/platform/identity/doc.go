// Package identity identifies the callers of the API, and the nodes of a cluster. Its packages:
//
//   - identity itself: callers, their principals, and the names in certificates
//   - identity/ca: the cluster's certificate authority
//   - identity/credentials: a node's key and certificates, the TLS configurations made of them, their renewal
//   - identity/keyfile: reads and writes the files of keys
//   - identity/token: the text of join tokens and of API tokens
//
// A principal is a string in the audit log: "local:USER" for a process at the unix socket, with the user from the
// kernel ("local:USER@NODE" at another member's socket), "token:NAME" and "cert:NAME" for callers over TCP,
// "agent:NODE" for a member.
package identity
