// Package credentials stores a node's key, its certificate and the certificates of the cluster's CA in a directory:
//
//	node.key       the key in use, mode 0600
//	node.key.next  the key of a certificate that was requested; it becomes node.key when the certificate is installed
//	node.crt       the certificate
//	ca.crt         the CAs that are trusted: first the one that signs, then older ones
//
// It also makes TLS configurations of them and renews the certificate. The TLS configurations read the store at every
// handshake, so that a renewal, another CA and a revocation take effect with the next connection, without a restart.
package credentials
