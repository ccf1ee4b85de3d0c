package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// This file handles the entries of a text file that need a database, apart from large collections.

// need is how much the keys under a number depend on its database.
type need int

const (
	optional need = iota // the nodes decide, as for any HTTP write
	marked               // the keys come from a database, but can also be plain keys
	required             // only a database can store them
)

func (e importEntry) need() need {
	switch {
	case e.isShortened() || e.CollectionType() == "stream":
		return required
	case e.InDatabase:
		return marked
	}
	return optional
}

func (e importEntry) isShortened() bool { return client.DecodeName(e.key) != e.Name() }

// findMissing returns the databases that the import must create. It converts no plain keys.
func (i *importer) findMissing(ctx context.Context) (missing []int, _ error) {
	for _, number := range slices.Sorted(maps.Keys(i.databases)) {
		isRequired := i.options.CreateDatabases || i.databases[number] == required
		if !isRequired && i.databases[number] == optional {
			continue
		}
		members, err := i.members()
		if err != nil {
			return nil, err
		}
		if slices.Contains(members.AtomicDatabases, number) {
			continue
		}
		switch err := i.cluster.checkEmpty(ctx, number); {
		case err == nil:
			missing = append(missing, number)
		case isRequired || !errors.Is(err, errPlainKeys):
			return nil, err
		}
	}
	return missing, nil
}

// createDatabases creates the result of findMissing.
func (i *importer) createDatabases(ctx context.Context, numbers []int) error {
	if i.options.CreateDatabases || i.options.DryRun {
		return i.createMissing(ctx, i.cluster, numbers)
	}
	for _, number := range numbers {
		if err := i.createDatabase(ctx, number); err != nil {
			return fmt.Errorf("create database %d: %w", number, err)
		}
	}
	return nil
}

// createDatabase prefers HTTP, which also works through a proxy. A write token can create a database only as a Redis
// client.
func (i *importer) createDatabase(ctx context.Context, number int) error {
	limited, cancel := cli.WithTimeout(ctx, i.cluster.Timeout)
	defer cancel()
	_, err := i.cluster.Client.CreateAtomicDatabase(limited, number, client.DatabaseOptions{})
	if !errors.Is(err, client.ErrForbidden) {
		return err
	}
	loader, err := i.newLoader(ctx, number)
	if err != nil {
		return err
	}
	return loader.UseDatabase(ctx)
}

// nameInDatabase removes the number from the name of a key in a numbered database.
func nameInDatabase(name string) string {
	_, rest, _ := strings.Cut(name, "/")
	return rest
}

// storedKey returns the key for an entry, which is shortened if a database can keep its long name.
func storedKey(e keyfile.Entry) (string, error) {
	key, err := e.StoredKey()
	if err == nil || dbnumber.Of(e.Name()) == token.NoDatabase ||
		len(nameInDatabase(e.Name())) > redisimport.MaxName {
		return key, err
	}
	return client.EncodeName(client.ShortenName(e.Name()))
}

// checkValue returns why the cluster would reject the value of an entry, or could not use it.
func checkValue(e importEntry) error {
	err := e.Check()
	if err == nil && e.CollectionType() == "stream" && dbnumber.Of(e.key) == token.NoDatabase {
		return errors.New("a stream needs a database; give the key a number such as 9/")
	}
	return err
}

// keepLongNames stores the whole names of the keys that have been written in their shortened form.
func (i *importer) keepLongNames(ctx context.Context) error {
	for database, names := range i.longNames {
		loader, err := i.newLoader(ctx, database)
		if err == nil {
			err = loader.KeepNames(ctx, names)
		}
		if err != nil {
			return fmt.Errorf("the keys were imported, but not their long names; repeat the import: %w", err)
		}
	}
	return nil
}
