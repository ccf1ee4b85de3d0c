// Package extent finds small files on their device, and reads adjacent ones with a single disk request.
//
// Everything here is a hint. A file may move or disappear at any time, so errors yield the zero [Extent] or skip a
// file, and the caller's own read verifies the content. Only Linux reveals locations.
package extent
