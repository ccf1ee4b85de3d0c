// Package reference keeps the generated parts of the pages in node/docs/reference up to date.
//
// This package is not a public API and may change in any release.
//
// A page marks each generated part with two comments. The text outside them is edited directly.
//
//	<!-- generated: exit codes -->
//	<!-- end -->
//
// The package that owns the facts has a test that builds the parts and calls [Check]. This command
// rewrites all pages:
//
//	go test ./cmd/snakes ./node/internal/health/metrics ./node/verdict -run ReferencePage -update
package reference
