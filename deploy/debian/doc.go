// Debian builds the package for Debian and its derivatives.
//
//	go run ./deploy/debian [-version X.Y.Z] [-arch amd64] [-o dist]
//
// The version is chosen as for deploy/release. "dev" becomes a version that sorts below all
// releases. Builds are reproducible: the same commit always gives the same bytes.
package main
