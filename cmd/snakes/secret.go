package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/text"
)

func newSecretCommand(p program) *cobra.Command {
	var add, use, drop bool
	var tokens, ca string
	cmd := &cobra.Command{
		Use: "secret [FILE]", Short: "Generate or rotate the cluster secret",
		Long: `Generates a cluster secret and prints it, or writes it to a new FILE that only its owner can read.
Only nodes that have the same --secret-file can join the cluster.

The secret does not authenticate clients. With --tokens, the command also creates a file for
--token-file that contains one admin token. A node with a secret listens on the network only with
tokens, a password or --open-to-clients.

With --ca, it creates a certificate authority for TLS that is valid for ten years: a private file for
--tls-ca-key, and ca.pem in the same directory for clients. The CA is independent of the secret, so
omit FILE to create only a CA. Existing files are never overwritten.

To rotate the secret without downtime, change FILE in three steps. After each step, copy FILE to all
nodes and wait until 'snakes events' shows that every node has reloaded it.

  1. --add          adds a new secret, which nodes then accept
  2. --use-added    makes nodes use the new secret while they still accept the old one
  3. --drop-unused  removes the old secret

FILE keeps its owner and mode, so that the nodes can still read it.`,
		Example: `  snakes secret secret.txt --tokens tokens.txt
  snakes secret secret.txt --tokens tokens.txt --ca ca.key
  snakes --secret-file secret.txt --token-file tokens.txt --tls-ca-key ca.key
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
			case ca != "" && (add || use || drop):
				return usageErrorf(cmd, "--ca cannot be used while rotating the secret")
			case filepath.Clean(ca) == certs.PublicAuthorityFile(ca):
				return usageErrorf(cmd, "--ca names the private file, such as ca.key; ca.pem is written next to it")
			case ca != "":
				return p.createAuthority(ca, args, tokens)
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
	cmd.Flags().StringVar(&ca, "ca", "", "write a certificate authority to this new private `FILE` and to ca.pem")
	return cmd
}

// createAuthority writes a CA to the new file path and to ca.pem. If args names a file, it also
// calls createSecret. After an error, none of the new files remain.
func (p program) createAuthority(path string, args []string, tokens string) (err error) {
	private, public, err := certs.GenerateAuthority()
	if err != nil {
		return err
	}
	removeAfterError := func(path string) {
		if err != nil {
			err = errors.Join(err, os.Remove(path))
		}
	}
	if err := secret.CreateFile(path, string(private)); err != nil {
		return err
	}
	defer removeAfterError(path)
	publicPath := certs.PublicAuthorityFile(path)
	if err := secret.CreateFile(publicPath, string(public)); err != nil {
		return fmt.Errorf("%w; each CA needs its own directory", err)
	}
	defer removeAfterError(publicPath)
	if err := os.Chmod(publicPath, 0o644); err != nil {
		return err
	}
	if len(args) > 0 {
		if err := p.createSecret(args[0], tokens); err != nil {
			return err
		}
	}
	fmt.Fprintf(p.stderr, "wrote a certificate authority to %s and %s; "+
		"start each node with --tls-ca-key %[1]s, and give clients only %[2]s\n", text.Quote(path), publicPath)
	return nil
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
		return fmt.Errorf("%s already exists and was not changed; to add a secret: snakes secret --add %s",
			path, text.Quote(path))
	}
	switch {
	case err == nil && tokens != "":
		fmt.Fprintf(p.stderr, "wrote a cluster secret to %s and an admin token to %s; "+
			"copy both to all nodes and start each with --secret-file %[1]s --token-file %[2]s\n",
			text.Quote(path), text.Quote(tokens))
	case err == nil:
		fmt.Fprintf(p.stderr, "wrote a cluster secret to %s; copy it to all nodes and start each with "+
			"--secret-file %[1]s, and with --token-file or SNAKES_PASSWORD\n", text.Quote(path))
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
