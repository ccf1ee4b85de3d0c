package transfer

import (
	"cmp"
	"context"
	"slices"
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
func (o Options) namePrefix() string { return keyfile.Entry{Key: o.Prefix, KeepSlash: o.KeepSlash}.Name() }

// sourceIndex has the keys that the source names, even if the import skips them.
type sourceIndex struct {
	// digests is nil for a key that is written in any case, or not at all.
	digests map[string]*plan.Digest
	folders map[string]bool // the skipped names that end with a slash
}

func (s sourceIndex) isInSkippedFolder(name string) bool {
	for end := range len(name) {
		if name[end] == '/' && s.folders[name[:end+1]] {
			return true
		}
	}
	return false
}

func (i *importer) indexSource() (sourceIndex, error) {
	s := sourceIndex{make(map[string]*plan.Digest), make(map[string]bool)}
	for e, err := range i.file.Entries() {
		if err != nil {
			return s, err
		}
		key, _ := storedKey(i.withPrefix(e)) // no key in the cluster has an invalid name
		// A key can occur twice if one entry is skipped. The digest might then be that of the wrong entry.
		_, isRepeated := s.digests[key]
		s.digests[key] = nil
		if !isRepeated && i.file.Imports(e) && e.TTL == 0 && e.ExpiresAt.IsZero() && e.Size() <= plan.MaxValue {
			data, err := e.ReadValue()
			if err != nil {
				return s, err
			}
			s.digests[key] = new(plan.DigestOf(client.Value{Data: data, ContentType: e.Type}))
		}
	}
	for _, name := range i.file.Skipped() {
		e := i.withPrefix(keyfile.Entry{Key: name})
		key, _ := storedKey(e)
		s.digests[key] = nil
		s.folders[e.Name()] = strings.HasSuffix(name, "/")
	}
	return s, nil
}

// compare sets i.comparison. If the prefix is empty, it costs one request.
func (i *importer) compare(ctx context.Context) error {
	prefix, err := client.EncodePrefix(i.options.namePrefix())
	if i.options.Prefix == "" || err != nil { // no key starts with a prefix that is too long
		return nil
	}
	i.result.comparedCounts = new(comparedCounts)
	i.existing = make(map[string]plan.Action)
	index := sync.OnceValues(i.indexSource)
	for keys, err := range i.cluster.forPlan().List(ctx, prefix) {
		if err != nil {
			return err
		}
		source, err := index()
		if err != nil {
			return err
		}
		if err := i.comparePage(ctx, source, keys); err != nil {
			return err
		}
	}
	return nil
}

// comparePage reads those of the listed keys whose values decide what the import does.
func (i *importer) comparePage(ctx context.Context, source sourceIndex, keys []client.Key) error {
	var undecided []client.Key
	for _, key := range keys {
		digest, isNamed := source.digests[key.Key]
		name := client.DecodeName(key.Key)
		switch {
		case isNamed && i.options.IfAbsent:
			i.existing[key.Key] = plan.Keep
		case isNamed && digest == nil:
			i.existing[key.Key] = plan.Change
		case isNamed:
			undecided = append(undecided, key)
		case source.isInSkippedFolder(name), !i.patterns.MustMatch(strings.TrimPrefix(name, i.options.namePrefix())):
		case i.options.DeleteStale:
			undecided = append(undecided, key)
		default:
			i.addStale(plan.Step{Key: key.Key, Action: plan.Keep, Reason: "only in the cluster"})
		}
	}
	for state, err := range i.cluster.forPlan().Read(ctx, undecided) {
		if err != nil {
			return err
		}
		digest := source.digests[state.Key]
		switch step := plan.Decide(state, digest); {
		case state.Value == nil: // it was deleted after the listing
		case digest != nil:
			i.existing[state.Key] = step.Action
		default:
			i.addStale(step)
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
	// The changes come last, where a reader of a long list finds them.
	order := []plan.Action{plan.Unchanged, plan.Keep, plan.Add, plan.Change, plan.Delete}
	slices.SortFunc(i.result.Steps, func(a, b plan.Step) int {
		return cmp.Or(slices.Index(order, a.Action)-slices.Index(order, b.Action), strings.Compare(a.Key, b.Key))
	})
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
