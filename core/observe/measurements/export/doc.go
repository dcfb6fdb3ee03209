// Package export sends the measurements of nodes, and the metrics of the instances themselves, to metrics drivers that
// store samples. Two nodes with such a driver store everything, so that one of them can fail.
package export
