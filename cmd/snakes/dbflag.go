package main

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// normalizeFlagName accepts both spellings of the flags that take a database.
func normalizeFlagName(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if name == "database" || name == "source-database" {
		name = strings.Replace(name, "database", "db", 1)
	}
	return pflag.NormalizedName(name)
}

// keySelection is the meaning of --db in a command that takes a key or a prefix.
type keySelection struct {
	prefix string // of the keys in the database
	// isUnnumbered selects the keys without a database number, which have no common prefix.
	isUnnumbered bool
}

func (s keySelection) excludes(key string) bool {
	return s.isUnnumbered && dbnumber.Of(key) != token.NoDatabase
}

// selectDatabase resolves the value of --db. The database 0 of an earlier release has no prefix.
func (r *remoteCommands) selectDatabase(cmd *cobra.Command) (keySelection, error) {
	text := cmd.Flag("db").Value.String()
	number, isNumber := token.ParseDatabase(text)
	switch {
	case text == "none":
		return keySelection{isUnnumbered: true}, nil
	case !isNumber:
		return keySelection{}, usageErrorf(cmd, "--db must be a number from 0 to %d, or none, not %q",
			token.MaxDatabase, text)
	case number != 0:
		return keySelection{prefix: text + "/"}, nil
	}
	members, err := r.requestMembers(cmd.Context())
	if members.SeparateZero || slices.Contains(members.AtomicDatabases, 0) {
		return keySelection{prefix: "0/"}, nil
	}
	return keySelection{isUnnumbered: true}, err
}

// addDatabaseFlag adds --db to a command that takes a KEY or a PREFIX. The flag prepends the prefix of the
// database to that argument before the command sees it.
func (r *remoteCommands) addDatabaseFlag(cmd *cobra.Command) {
	if !strings.Contains(cmd.Use, "KEY") && !strings.Contains(cmd.Use, "PREFIX") {
		return
	}
	if cmd.Flags().Lookup("db") == nil {
		cmd.Flags().String("db", "",
			"use the Redis database with this `NUMBER`; none selects the keys without a number")
	}
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) (err error) {
		if cmd.Flags().Changed("db") && !(cmd.Name() == "export" && isRedisTarget(cmd, args)) {
			if r.selection, err = r.selectDatabase(cmd); err == nil {
				err = r.selection.applyTo(cmd, args)
			}
		}
		if err != nil {
			return err
		}
		return check(cmd, args)
	}
}

// prefixIn returns the PREFIX argument of a command, or the prefix of the database if there is none.
func (s keySelection) prefixIn(args []string) string { return cmp.Or(strings.Join(args, ""), s.prefix) }

// applyTo rewrites the key or prefix in a flag or in args.
func (s keySelection) applyTo(cmd *cobra.Command, args []string) (err error) {
	flags := cmd.Flags()
	isAll, _ := flags.GetBool("all") // false for commands without --all
	for _, name := range []string{"key", "prefix"} {
		if flags.Changed(name) {
			text, err := s.qualify(cmd, cmd.Flag(name).Value.String(), name == "prefix")
			return cmp.Or(err, flags.Set(name, text))
		}
	}
	isPrefix := strings.Contains(cmd.Use, "[PREFIX")
	switch {
	case len(args) > 0 && (cmd.Name() != "watch" || cmd.ArgsLenAtDash() != 0):
		args[0], err = s.qualify(cmd, args[0], isPrefix)
	case isAll && cmd.Name() == "delete":
		return cmp.Or(s.checkReach(cmd, "", true), flags.Set("all", "false"), flags.Set("prefix", s.prefix))
	case isPrefix:
		return s.checkReach(cmd, "", true)
	case cmd.Name() == "conflicts":
		return usageErrorf(cmd, "--db requires a KEY")
	}
	return err
}

// qualify prepends the prefix of the database to a key or prefix as the user has typed it, and shortens a long
// key as for a Redis client.
func (s keySelection) qualify(cmd *cobra.Command, text string, isPrefix bool) (string, error) {
	if text == "" { // the command rejects it, and must not get the whole database instead
		return "", nil
	}
	full := s.prefix + text
	isName, _ := cmd.Flags().GetBool("name")
	if !isPrefix && (isName || len(cli.EncodeKey(full)) > replication.MaxKeyBytes) {
		return client.ShortenName(full), cmp.Or(s.checkReach(cmd, text, false), cmd.Flags().Set("name", "true"))
	}
	return full, s.checkReach(cmd, text, isPrefix)
}

// checkReach returns an error if a key or prefix reaches other databases than the selected one. Listings leave
// those out instead.
func (s keySelection) checkReach(cmd *cobra.Command, text string, isPrefix bool) error {
	isListing := cmd.Name() == "keys" || cmd.Name() == "export"
	if isListing || !s.excludes(text) && !(isPrefix && (s.excludes(text+"/") || s.excludes(text+"1/"))) {
		return nil
	}
	return usageErrorf(cmd, "%q selects keys of other databases, because the keys without a number have no "+
		"prefix of their own; pass a more specific key or prefix, or omit --db", text)
}

// filter removes the keys and folders that s excludes from a page and from its JSON.
func (s keySelection) filter(page client.Page) (client.Page, error) {
	var body struct {
		Keys    []json.RawMessage `json:"keys"`
		Folders []string          `json:"folders,omitempty"`
		Next    string            `json:"next"`
	}
	err := json.Unmarshal(page.Body, &body)
	if err != nil {
		return page, err
	}
	kept := 0
	for i, key := range page.Keys {
		if !s.excludes(key.Key) {
			page.Keys[kept] = key
			body.Keys[kept] = body.Keys[i]
			kept++
		}
	}
	page.Keys = page.Keys[:kept]
	body.Keys = body.Keys[:kept]
	page.Folders = slices.DeleteFunc(page.Folders, s.excludes)
	body.Folders = page.Folders
	page.Body, err = json.Marshal(body)
	page.Body = append(page.Body, '\n')
	return page, err
}
