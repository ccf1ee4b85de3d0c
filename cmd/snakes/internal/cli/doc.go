// Package cli has the conventions that the commands in package main share with the packages below it:
// progress lines, the wording of messages, timeouts and interruption. It parses no flags.
package cli
