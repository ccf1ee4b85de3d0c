// Package sleep implements the pause between retries.
package sleep
