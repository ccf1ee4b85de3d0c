// Package cli has the conventions that the commands in package main share with the packages below it:
// output and confirmation, progress lines, usage errors, the wording of messages, timeouts and
// interruption. It parses no flags.
package cli
