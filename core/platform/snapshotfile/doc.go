// Package snapshotfile reads and writes the format of snapshot files. Package snapshot defines their content.
package snapshotfile
