// Package load sends requests to a service while a test changes it, and checks all responses.
//
// The load is open-loop: every request has a planned start time, which does not depend on the speed of earlier
// responses, and its latency counts from that time. So a stall affects all requests that were due during it (no
// coordinated omission).
//
// The checks are strict. HTTP/1.1 requests use a special client that never repeats a request. net/http would silently
// repeat a GET if a keep-alive connection breaks, and this would hide the failures that the tests look for. Every
// request is recorded. Every response is checked for its status, completeness and content, and for the revision,
// which must have been active during the request.
//
// The package sends requests only to the loopback interface, and limits rate, time and number.
package load
