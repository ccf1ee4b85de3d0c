// Package ui tests the web UI in a real browser, Debian's Chromium in headless mode.
//
// The nodes are real processes; see package cluster. The tests check the text and titles that the
// UI shows, and that it sends requests only to its own node. axe-core checks each view for
// accessibility problems. Each run writes screenshots of all views to screenshots/, for reviewing
// the design. That directory is not in the repository. TestManualScreenshots retakes the
// screenshots in the manual.
//
// Tests that need Chromium, nginx, or npm to fetch axe-core, are skipped with an explanation if the tool
// is missing. With CI=true they fail instead.
package ui
