package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/secret"
)

func newSecretCommand(p program) *cobra.Command {
	var add, use, drop bool
	var tokens string
	cmd := &cobra.Command{
		Use: "secret [FILE]", Short: "Generate or rotate the cluster secret",
		Long: `Generates a cluster secret and prints it, or writes it to a new FILE that only its owner can read.
Only nodes that have the same --secret-file can join the cluster.

The secret does not authenticate clients. With --tokens, the command also creates a file for
--token-file that contains one admin token. Without a token file, any client can read and write all
keys.

To rotate the secret without downtime, change FILE in three steps. After each step, copy FILE to all
nodes and wait until 'snakes events' shows that every node has reloaded it.

  1. --add          adds a new secret, which nodes then accept
  2. --use-added    makes nodes use the new secret while they still accept the old one
  3. --drop-unused  removes the old secret

FILE keeps its owner and mode, so that the nodes can still read it.`,
		Example: `  snakes secret secret.txt
  snakes secret secret.txt --tokens tokens.txt
  snakes --secret-file secret.txt --token-file tokens.txt
  snakes secret --add secret.txt`,
		Annotations: localCommand,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case add && use || add && drop || use && drop:
				return usageErrorf(cmd, "--add, --use-added and --drop-unused cannot be used together: "+
					"after each step, wait until all nodes have reloaded the file")
			case (add || use || drop) && len(args) == 0:
				return usageErrorf(cmd, "--add, --use-added and --drop-unused require a FILE")
			case tokens != "" && (add || use || drop || len(args) == 0):
				return usageErrorf(cmd, "--tokens only applies when creating a new secret FILE")
			case add:
				return p.changeSecrets(args[0], secret.Add, "has a new secret on its last line")
			case use:
				return p.changeSecrets(args[0], secret.UseLast,
					"now has the newest secret on its first line, which makes it the active secret")
			case drop:
				return p.changeSecrets(args[0], secret.KeepFirst, "now contains only the active secret")
			case len(args) == 0:
				_, err := fmt.Fprintln(p.stdout, secret.Generate())
				return err
			}
			return p.createSecret(args[0], tokens)
		},
	}
	cmd.Flags().BoolVar(&add, "add", false, "append a new secret to an existing FILE")
	cmd.Flags().BoolVar(&use, "use-added", false, "activate the last secret in FILE by moving it to the first line")
	cmd.Flags().BoolVar(&drop, "drop-unused", false, "remove all secrets from FILE except the active one")
	cmd.Flags().StringVar(&tokens, "tokens", "", "also write an admin token to this new `FILE`")
	return cmd
}

// createSecret writes a cluster secret to the new file path. Unless tokens is empty, it also writes
// an admin token to the new file tokens.
func (p program) createSecret(path, tokens string) error {
	if tokens != "" {
		if err := secret.CreateFile(tokens, "admin "+secret.Generate()+"\n"); err != nil {
			return err
		}
	}
	err := secret.Create(path)
	if err != nil && tokens != "" {
		err = errors.Join(err, os.Remove(tokens))
	}
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists and was not changed; to add a secret: snakes secret --add %s", path, path)
	}
	switch {
	case err == nil && tokens != "":
		fmt.Fprintf(p.stderr, "wrote a cluster secret to %s and an admin token to %s; "+
			"copy both to all nodes and start each with --secret-file %[1]s --token-file %[2]s\n", path, tokens)
	case err == nil:
		fmt.Fprintf(p.stderr,
			"wrote a cluster secret to %s; copy it to all nodes and start each with --secret-file %s\n", path, path)
	}
	return err
}

// changeSecrets applies change to the secret file at path, and prints result if it succeeds.
func (p program) changeSecrets(path string, change func(path string) error, result string) error {
	err := change(path)
	if err == nil {
		fmt.Fprintf(p.stderr, "%s %s; copy it to all nodes, which reload it without a restart\n", path, result)
	}
	return err
}
