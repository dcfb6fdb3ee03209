module github.com/instarhq/instar/examples/patching

go 1.27.0

require golang.org/x/text v0.3.5
