// Package docs contains the snakes manual, in Markdown.
//
// This package is not a public API and may change in any release.
//
// Package api takes the descriptions in its OpenAPI document from the API reference, so that each
// is written only once.
package docs

import _ "embed"

// API is the reference of all requests, reference/api.md.
//
//go:embed reference/api.md
var API string
