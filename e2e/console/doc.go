// Package console tests the web console in Chromium, with running clusters. It also makes the screenshots of the docs:
//
//	.ci/scratch go test ./e2e/console -run TestScreenshots -images ../../docs/images
package console
