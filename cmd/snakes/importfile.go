package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// importer imports one file.
type importer struct {
	*remoteCommands
	importOptions
	file     *keyfile.Reader
	fileName string // for messages
	patterns redisimport.Patterns
	// cluster is requested only if the result depends on it.
	cluster func() (client.Members, error)

	rejected     map[int]error    // the entries whose values checkFile has rejected, by their index
	databases    map[int]bool     // in which the file has keys
	longNames    map[int][]string // by their database
	keys         uint64           // in the file, without the skipped keys
	special      string           // a key that requires --keys any, or empty
	commonPrefix string           // of all keys
	result       copyResult
	progress     *progress
	started      time.Time

	largest map[sizeClass]importEntry
	loaders map[int]*redisimport.Loader // for the atomic databases with large collections
}

// entries yields the entries of the file with their final names. It stops after an error in the
// file.
func (i *importer) entries(yield func(importEntry, error) bool) {
	index := 0
	for e, err := range i.file.Entries() {
		if err != nil {
			yield(importEntry{}, fmt.Errorf("%s: %w", i.fileName, err))
			return
		}
		e.KeepSlash = e.KeepSlash || i.keepSlash
		if !i.patterns.MayMatch(e.Name()) {
			continue
		}
		if i.prefix != "" {
			e.Key = i.prefix + e.Name()
			e.KeepSlash = i.keepSlash
		}
		index++
		s := importEntry{Entry: e, line: i.file.Line(), index: index}
		switch {
		case i.rejected[index] != nil:
			s.invalid = i.rejected[index]
		case e.Tag != "":
			s.invalid = fmt.Errorf("the YAML tag %s is not supported; remove the tag to import the text after it",
				printable(e.Tag))
		case i.skipInvalid && time.Until(e.ExpiresAt) > client.MaxTTL: // checkFile rejects it otherwise
			s.invalid = fmt.Errorf("it expires in more than %d days", client.MaxTTL/(24*time.Hour))
		case !e.Folder:
			s.key, s.invalid = i.storedKey(e)
		}
		if !yield(s, nil) {
			return
		}
	}
}

// importEntry is an entry of the file together with the key under which it is stored.
type importEntry struct {
	keyfile.Entry
	key     string
	line    int
	index   int
	invalid error // why the entry cannot be imported, or nil
}

// checkFile reads the whole file. It returns an error if the file cannot be imported as a whole,
// and prints what will be left out.
func (i *importer) checkFile() error {
	type origin struct {
		spelling string
		line     int
	}
	origins := make(map[string]origin) // by key
	lost := make([]int, len(importLosses))
	var invalid []string
	hasValues := false
	i.largest = make(map[sizeClass]importEntry)
	i.rejected = make(map[int]error)
	i.databases = make(map[int]bool)
	i.longNames = make(map[int][]string)
	for e, err := range i.entries {
		if err != nil {
			return err
		}
		if e.invalid == nil && !e.Folder && !hasExpired(e.Entry) {
			e.invalid = i.checkValue(e)
		}
		if e.invalid != nil {
			i.rejected[e.index] = e.invalid
			i.result.Failed++
			i.result.Skipped = append(i.result.Skipped, listedKey{nil, client.EncodeKey(e.Key), e.invalid.Error()})
			invalid = append(invalid, fmt.Sprintf("%s: line %d: %.80q: %v", i.fileName, e.line, e.Key, e.invalid))
			continue
		}
		for n, loss := range importLosses {
			if loss.of(e.Entry) {
				lost[n]++
			}
		}
		switch other, known := origins[e.key]; {
		case e.Folder:
			continue
		case time.Until(e.ExpiresAt) > client.MaxTTL:
			return i.rejectAt(e.line, "%q expires in more than %d days", e.Key, client.MaxTTL/(24*time.Hour))
		case known && other.spelling == e.Key:
			return i.rejectAt(e.line, "%q is already set on line %d; expected each key once", e.Key, other.line)
		case known:
			return i.rejectAt(e.line, "%q and %q both map to the key %s; the first is on line %d",
				other.spelling, e.Key, e.key, other.line)
		}
		origins[e.key] = origin{e.Key, e.line}
		hasValues = hasValues || len(e.Value) > 0
		i.count(e)
	}
	if !hasValues && i.file.Format == keyfile.Etcd && i.keys > 0 {
		return fmt.Errorf("%s: nothing was written: no key in the file has a value; export it without --keys-only",
			i.fileName)
	}
	i.reportLosses(lost)
	return i.reportInvalid(invalid)
}

func (i *importer) rejectAt(line int, format string, args ...any) error {
	return fmt.Errorf("%s: line %d: nothing was written: %s", i.fileName, line, fmt.Sprintf(format, args...))
}

// note prints a line, and adds it to the result.
func (i *importer) note(format string, args ...any) {
	i.result.Notes = append(i.result.Notes, fmt.Sprintf(format, args...))
	fmt.Fprintf(i.stderr, format+"\n", args...)
}

// reportLosses prints the notes of the file. lost has the number of entries for each of
// importLosses.
func (i *importer) reportLosses(lost []int) {
	for _, note := range i.file.Notes() {
		i.note("%s: %s", i.fileName, note)
	}
	for n, loss := range importLosses {
		if lost[n] > 0 {
			i.note("%d of the keys %s", lost[n], loss.text)
		}
	}
}

// count adds an entry to the statistics of the import, unless it has expired.
func (i *importer) count(e importEntry) {
	if hasExpired(e.Entry) {
		i.result.Expired++
		return
	}
	if number := token.DatabaseOf(e.key); number != token.NoDatabase {
		i.databases[number] = true
		if client.DecodeName(e.key) != e.Name() {
			i.longNames[number] = append(i.longNames[number], nameInDatabase(e.Name()))
		}
	}
	if i.keys == 0 {
		i.commonPrefix = e.key
	}
	i.commonPrefix = commonPrefix(i.commonPrefix, e.key)
	i.keys++
	name := e.key
	if i.special == "" && i.isAtomic(token.DatabaseOf(name)) {
		name = nameInDatabase(name)
	}
	if !replication.IsAlphanumericKey(name) {
		i.special = e.key
	}
	class := sizeClass{token.DatabaseOf(e.key), e.CollectionType() != ""}
	if other, exists := i.largest[class]; !exists || e.Size() > other.Size() {
		i.largest[class] = e
	}
}

// reportInvalid lists the invalid entries: as a warning with --skip-invalid, and otherwise as an
// error.
func (i *importer) reportInvalid(invalid []string) error {
	if len(invalid) == 0 {
		return nil
	}
	text := strings.Join(invalid, "\n")
	if i.skipInvalid {
		fmt.Fprintf(i.stderr, "skipped %s:\n%s\n", pluralize(len(invalid), "invalid key"), text)
		return nil
	}
	return fmt.Errorf("nothing was written; pass --skip-invalid to skip these invalid keys:\n%s", text)
}

// importLosses lists the warnings about data that an import drops or changes. Each has a predicate
// that selects the affected entries.
var importLosses = []struct {
	of   func(keyfile.Entry) bool
	text string
}{
	{
		func(e keyfile.Entry) bool { return e.Name() != e.Key && !e.Folder },
		"start with a slash, which is removed; pass --keep-slash to keep it",
	},
	{
		looksEscaped,
		"look URL-encoded (like a%20b) or have empty path segments; " +
			"access them with --name in commands, or name= instead of key= in requests",
	},
	{
		func(e keyfile.Entry) bool { return e.Leased && !e.Folder },
		"have a lease in etcd; the file has no expiry time, so they are imported without a TTL",
	},
	{func(e keyfile.Entry) bool { return e.Flagged && !e.Folder }, "have flags in Consul, which are not imported"},
	{func(e keyfile.Entry) bool { return e.Folder }, "are empty folders in Consul, which are skipped"},
	{hasExpired, "have expired since the export and are skipped"},
}

// looksEscaped reports whether commands would resolve the entry's name to a different key unless
// --name is given.
func looksEscaped(e keyfile.Entry) bool {
	key, err := e.StoredKey()
	return err == nil && !e.Folder && encodeKey(e.Name()) != key
}

func hasExpired(e keyfile.Entry) bool {
	return !e.ExpiresAt.IsZero() && time.Until(e.ExpiresAt) < client.MinTTL
}

// checkNode probes whether the node accepts the file's special keys and its largest values, so that
// the import does not fail halfway.
func (i *importer) checkNode(ctx context.Context, c *client.Client) (err error) {
	if i.special != "" {
		err = i.probe(ctx, c, unusedKeyLike(i.special), 0)
	}
	if err == nil {
		err = i.checkSizes(ctx, c)
	}
	if err == nil {
		err = i.createDatabases(ctx, c)
	}
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	return nil
}

// probe sends a write of size bytes whose condition always fails, and returns any other error. The
// client does not repeat a conditional write that a server may have received. This one has no effect,
// so probe tries every server.
func (i *importer) probe(ctx context.Context, c *client.Client, key string, size int64) error {
	if size > backup.MaxValue { // the highest --max-value
		return client.ErrTooLarge
	}
	value := client.Value{Data: make([]byte, size)}
	never := client.Condition{ETag: "none"} // no value has this ETag
	for untried := len(c.Servers()) - 1; ; untried-- {
		limited, cancel := i.withTimeout(ctx)
		_, err := c.PutIf(limited, key, value, never, client.Default)
		cancel()
		if errors.Is(err, client.ErrPrecondition) {
			return nil
		}
		if err == nil {
			return fmt.Errorf("the server ignored If-Match in a test write to %s; check that key and your proxy", key)
		}
		if !errors.Is(err, client.ErrUnreachable) || untried <= 0 || ctx.Err() != nil {
			return err
		}
	}
}

// unusedKeyLike returns a key that does not exist and starts like key. Nodes with default flags accept
// any key that already exists, so a key from the file would prove nothing.
func unusedKeyLike(key string) string {
	key = key[:min(len(key), 200)]
	if escape := strings.LastIndexByte(key, '%'); escape >= 0 && escape > len(key)-3 {
		key = key[:escape]
	}
	return key + "~" + rand.Text()[:10]
}

// putKeys writes all keys in batches and prints the counts.
func (i *importer) putKeys(ctx context.Context, c *client.Client) error {
	if err := i.checkNode(ctx, c); err != nil {
		return err
	}
	i.started = time.Now()
	i.progress = newProgress(i.stderr, "import")
	defer i.progress.clear()
	if err := i.putLargeCollections(ctx); err != nil {
		return err
	}
	var batch []client.Operation
	size := 0
	for e, err := range i.entries {
		if err != nil {
			return err
		}
		if e.invalid != nil || e.Folder || i.loaderFor(e) != nil || hasExpired(e.Entry) {
			continue
		}
		put, err := i.newPut(e)
		if err != nil {
			return err
		}
		batch = append(batch, put)
		size += len(put.Value.Data)
		if len(batch) == client.MaxBatch || size > client.MaxBatchBytes {
			if err := i.putBatch(ctx, c, batch); err != nil {
				return err
			}
			batch = nil
			size = 0
		}
	}
	if err := i.putBatch(ctx, c, batch); err != nil {
		return err
	}
	if err := i.keepLongNames(ctx, c); err != nil {
		return err
	}
	i.progress.clear()
	fmt.Fprintf(i.stderr, "imported %s\n", pluralize(i.result.Copied, "key"))
	if i.result.Existing > 0 {
		fmt.Fprintf(i.stderr, "skipped %s that already existed\n", pluralize(i.result.Existing, "key"))
	}
	if done := i.result.Copied + i.result.Existing; done < i.keys {
		i.result.Expired += i.keys - done
		fmt.Fprintf(i.stderr, "skipped %s that expired during the import\n", pluralize(i.keys-done, "key"))
	}
	return nil
}

// newPut returns the write of an entry. Releases before 1.5.0 take only a TTL, which starts when they write.
func (i *importer) newPut(e importEntry) (put client.Operation, err error) {
	put = client.Operation{Method: http.MethodPut, Key: e.key, Condition: client.Condition{Absent: i.ifAbsent}}
	put.Value = client.Value{ContentType: e.Type, TTL: e.TTL}
	if put.Value.Data, err = e.ReadValue(); err != nil || e.ExpiresAt.IsZero() {
		return put, err
	}
	members, err := i.cluster()
	if checkFeature(members, membership.ExpiryTimes) == nil {
		put.Ends = e.ExpiresAt
	} else {
		put.Value.TTL = max(client.MinTTL, time.Until(e.ExpiresAt).Truncate(time.Millisecond))
	}
	return put, err
}

func (i *importer) putBatch(ctx context.Context, c *client.Client, batch []client.Operation) error {
	limited, cancel := i.withTimeout(ctx)
	defer cancel()
	results, _ := c.Batch(limited, batch) // the error is also in the results
	var failure error
	for _, result := range results {
		switch {
		case result.Err == nil:
			i.result.Copied++
		case i.ifAbsent && errors.Is(result.Err, client.ErrPrecondition):
			i.result.Existing++
		case failure == nil:
			failure = result.Err
		}
	}
	i.showProgress()
	if failure != nil {
		return i.explainFailure(ctx, failure)
	}
	return nil
}

func (i *importer) showProgress() {
	done := float64(i.result.Copied + i.result.Existing)
	i.progress.showShare(done/float64(max(i.keys, 1)), done/max(time.Since(i.started).Seconds(), 0.001))
}

// explainFailure returns the error for a failed write, which may still have taken effect.
func (i *importer) explainFailure(ctx context.Context, failure error) error {
	if ctx.Err() != nil {
		failure = errInterrupted
	}
	return fmt.Errorf("at least %d of %s were imported; repeat the import for the rest: %w",
		i.result.Copied, pluralize(i.keys, "key"), failure)
}
