package transfer

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/protocol7/snakes/cmd/snakes/internal/plan"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
)

// This file compares a text file or a directory with the keys under --prefix.

// comparison is the result of importer.compare. It is empty without --prefix.
type comparison struct {
	existing map[string]plan.Action // for the keys that both the source and the cluster have
	// stale has the selected keys that only the cluster has. It is filled only for --delete-stale and --dry-run.
	stale []plan.Step
}

// withPrefix returns an entry of the file under the name that it gets in the cluster.
func (i *importer) withPrefix(e keyfile.Entry) keyfile.Entry {
	e.KeepSlash = e.KeepSlash || i.options.KeepSlash
	if i.options.Prefix != "" {
		e.Key = i.options.Prefix + e.Name()
		e.KeepSlash = i.options.KeepSlash
		e.InDatabase = false
	}
	return e
}

// namePrefix returns the start of all imported names. Like any name, it loses a leading slash.
func (o Options) namePrefix() string {
	return keyfile.Entry{Key: o.Prefix, KeepSlash: o.KeepSlash}.Name()
}

// sourceIndex has the keys that the source names.
type sourceIndex struct {
	// digests has the keys to import. A digest is nil if the key must be written in any case.
	digests map[string]*plan.Digest
	skipped map[string]bool // the other keys
	folders map[string]bool // the skipped names that stand for all names that start with them
}

func (s sourceIndex) skips(key string) bool {
	name := client.DecodeName(key)
	for end := range len(name) {
		if name[end] == '/' && s.folders[name[:end+1]] {
			return true
		}
	}
	return s.skipped[key]
}

func (i *importer) indexSource() (sourceIndex, error) {
	s := sourceIndex{make(map[string]*plan.Digest), make(map[string]bool), make(map[string]bool)}
	for e, err := range i.entries {
		switch {
		case err != nil:
			return s, err
		case !e.isImported():
		case e.TTL != 0 || !e.ExpiresAt.IsZero() || e.Size() > plan.MaxValue:
			s.digests[e.key] = nil
		default:
			data, err := e.ReadValue()
			if err != nil {
				return s, err
			}
			s.digests[e.key] = new(plan.DigestOf(client.Value{Data: data, ContentType: e.Type}))
		}
	}
	addName := func(e keyfile.Entry) {
		key, _ := storedKey(i.withPrefix(e)) // no key in the cluster has an invalid name
		if _, isImported := s.digests[key]; !isImported {
			s.skipped[key] = true
		}
	}
	for e, err := range i.file.Entries() {
		if err != nil {
			return s, err
		}
		addName(e)
	}
	for _, name := range i.file.Skipped() {
		addName(keyfile.Entry{Key: name})
		s.folders[i.withPrefix(keyfile.Entry{Key: name}).Name()] = true // only those with a final slash can match
	}
	return s, nil
}

// compare sets i.comparison and adds the cluster's locks to i.locks. If the prefix is empty, it costs one
// request. It returns false if there is no prefix, or if the prefix cannot be listed but the import can continue.
func (i *importer) compare(ctx context.Context) (isCompared bool, _ error) {
	prefix, err := client.EncodePrefix(i.options.namePrefix())
	if i.options.Prefix == "" || err != nil { // no key starts with a prefix that is too long
		return false, nil
	}
	i.existing = make(map[string]plan.Action)
	index := sync.OnceValues(i.indexSource)
	isFirstPage := true
	for keys, err := range i.cluster.forPlan().List(ctx, prefix) {
		if isListingBlocked(err) && isFirstPage && !i.options.DeleteStale {
			i.notef("all keys are written, because the prefix cannot be compared: %v", err)
			return false, nil
		}
		if err != nil {
			return false, err
		}
		isFirstPage = false
		source, err := index()
		if err == nil {
			err = i.comparePage(ctx, source, keys)
		}
		if err != nil {
			return false, err
		}
	}
	i.result.comparedCounts = new(comparedCounts)
	return true, nil
}

// isListingBlocked reports whether a listing may have failed at a proxy that allows only the paths of keys.
func isListingBlocked(err error) bool {
	return errors.Is(err, client.ErrForbidden) || errors.Is(err, client.ErrNotSnakes)
}

// comparePage reads those of the listed keys whose values decide what the import does.
func (i *importer) comparePage(ctx context.Context, source sourceIndex, keys []client.Key) error {
	var undecided []client.Key
	for _, key := range keys {
		digest, isImported := source.digests[key.Key]
		name := strings.TrimPrefix(client.DecodeName(key.Key), i.options.namePrefix())
		switch {
		case isImported && i.options.IfAbsent:
			i.existing[key.Key] = plan.Keep
		case isImported && digest == nil && key.Size > maxLock:
			i.existing[key.Key] = plan.Change
		case !isImported && (source.skips(key.Key) || !i.patterns.MustMatch(name)):
		case isImported || i.options.DeleteStale:
			undecided = append(undecided, key)
		default:
			i.addStale(plan.Step{Key: key.Key, Action: plan.Keep, Reason: "only in the cluster"})
		}
	}
	for state, err := range i.cluster.forPlan().Read(ctx, undecided) {
		switch digest, isImported := source.digests[state.Key]; {
		case err != nil:
			return err
		case state.Value == nil: // the listing has shown a failed write, or the key was deleted since
		case !isImported:
			i.addStale(plan.Decide(state, nil))
		case state.IsLock():
			i.locks[state.Key] = true
			i.keys--
		case digest == nil:
			i.existing[state.Key] = plan.Change
		default:
			i.existing[state.Key] = plan.Decide(state, digest).Action
		}
	}
	return nil
}

func (i *importer) addStale(step plan.Step) {
	i.result.Stale++
	if step.Action == plan.Delete && i.isIncomplete() {
		step.Action = plan.Keep
		step.Reason = "the import is incomplete"
	}
	if i.options.DeleteStale || i.options.DryRun {
		i.stale = append(i.stale, step)
	}
}

// countWrite counts a key that has been written, or would be.
func (i *importer) countWrite(key string) {
	i.result.Copied++
	switch {
	case i.result.comparedCounts == nil:
	case i.existing[key] == plan.Change:
		i.result.Changed++
	default:
		i.result.Added++
	}
}

// listSteps prints and counts what a dry run would do with each key. It prints no values, because its output
// often ends up in the logs of a CI system.
func (i *importer) listSteps() error {
	for e, err := range i.entries {
		if err != nil {
			return err
		}
		if !e.isImported() {
			continue
		}
		step := plan.Step{Key: e.key, Action: cmp.Or(i.existing[e.key], plan.Add)}
		switch step.Action {
		case plan.Unchanged:
			i.result.Unchanged++
		case plan.Keep:
			step.Reason = "it already exists"
		default:
			i.countWrite(e.key)
		}
		i.result.Steps = append(i.result.Steps, step)
	}
	i.result.Steps = append(i.result.Steps, i.stale...)
	plan.Sort(i.result.Steps)
	for _, step := range i.result.Steps {
		i.printf("%s", step)
	}
	return nil
}

func (i *importer) printComparison() {
	if r := i.result; r.comparedCounts != nil {
		i.printf("%d added, %d changed, %d unchanged, %d only in the cluster", r.Added, r.Changed, r.Unchanged, r.Stale)
	}
}
