// Package bounds protects an HTTP server from clients that are broken or malicious. It limits the number of
// connections, the time that a request's body may take to arrive and an answer to be read, and the lines that are
// logged.
package bounds
