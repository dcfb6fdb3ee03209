// Package compressible says which answers the traffic drivers compress.
package compressible

// Types are the beginnings of their media types. Event streams are not among them, because they must not wait.
var Types = []string{
	"text/html", "text/plain", "text/css", "text/javascript", "text/xml", "text/csv", "text/markdown",
	"application/json", "application/javascript", "application/xml", "application/xhtml+xml", "application/rss+xml",
	"application/atom+xml", "application/ld+json", "application/manifest+json", "application/wasm", "image/svg+xml",
}
