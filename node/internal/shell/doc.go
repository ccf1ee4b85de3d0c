// Package shell quotes the arguments of the commands that messages suggest, so that they can be pasted.
package shell
