// Package sleep implements the pause between retries, and checks whether a wait is over.
package sleep
