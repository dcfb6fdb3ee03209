// Package client is the Go client of instar's API.
//
//	c, err := client.New("unix:///run/instar/instar.sock")
//	status, err := c.Status(ctx)
//
// Errors are *core.Error, with the code, message and hint that the server has sent. If no daemon answers, the error is
// ErrUnreachable and has the address. The client repeats requests after temporary errors. Writes have a request id, so
// a repeated write is made only once.
package client
