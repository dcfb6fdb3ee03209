// Package verdict tests the verdict on releases with many seeded mixes of clients. They pass through the real proxy and
// a real HAProxy, and keep their own list of what each one has got.
package verdict
