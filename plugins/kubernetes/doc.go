// Package kubernetes has the tests of the drivers in the packages compute and traffic. The tests share one real
// cluster, which testdata/cluster runs.
package kubernetes
