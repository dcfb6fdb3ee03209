// Package machine reports and updates the machine that a node runs on. It reports the kernel, the installed packages,
// and whether the machine needs a restart. When a patch requests it, it runs the update command of the node's
// configuration.
//
// It only reads files of the operating system. All changes are made by the command.
package machine
