// Package rush triples the load of a shop that scales automatically, lowers it again, and measures how well the
// number of instances followed.
package rush
