package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"
)

// allGroups stands for the whole cluster among the groups of a manifest.
const allGroups = PlainGroup - 1

// NextSequence returns the sequence number for the next scheduled backup of owner.
func NextSequence(ctx context.Context, store Store, owner Owner) (uint64, error) {
	files, err := store.List(ctx, string(owner))
	var last uint64
	for file := range files {
		if name, ok := ParseName(file); ok && name.Owner == owner {
			last = max(last, name.Sequence)
		}
	}
	return last + 1, err
}

// selectExpired returns the expired backups, and those that are kept only because they precede a loss of
// keys. entries must be sorted newest first.
//
// A flawed backup never displaces a good one. Backups of both kinds displace a flawed one, so that a
// database that stays suspect does not fill the destination. An archived backup never expires, because
// only its manifest shows whether it precedes a loss.
func selectExpired(entries []Entry, keep int) (expired, protected []Name) {
	var good, all []Entry
	isGood := make(map[Name]bool)
	for _, entry := range entries {
		if entry.State == Archived {
			continue
		}
		if entry.Manifest.IsFlawed() {
			entry.Manifest.IsExtra = false
		} else {
			good = append(good, entry)
			isGood[entry.Name] = true
		}
		all = append(all, entry)
	}
	expired, protected = selectOld(good, keep)
	expiredAmongAll, _ := selectOld(all, keep)
	for _, name := range expiredAmongAll {
		if !isGood[name] {
			expired = append(expired, name)
		}
	}
	return expired, protected
}

// selectOld divides the backups that follow the first keep regular ones into expired and protected
// ones. Only complete backups displace older ones.
func selectOld(entries []Entry, keep int) (expired, protected []Name) {
	var newest map[int]uint64
	most := make(map[int]uint64) // among the later backups
	kept := 0
	for _, entry := range entries {
		counts := entry.Manifest.Groups()
		counts[allGroups] = entry.Keys
		switch {
		case kept < max(keep, 1):
		case precedesLoss(counts, most, newest):
			protected = append(protected, entry.Name)
		default:
			expired = append(expired, entry.Name)
		}
		if entry.State != Complete {
			continue
		}
		if !entry.Manifest.IsExtra {
			kept++
		}
		if newest == nil {
			newest = counts
		}
		for group, keys := range counts {
			most[group] = max(most[group], keys)
		}
	}
	return expired, protected
}

// precedesLoss reports whether a backup has more keys than every later one, in total, in one
// database or among the plain keys, and one of these rules applies to that number:
//
//   - It is more than twice that of the newest backup. This keeps the last complete backup from
//     before a flush, even if other backups ran during the flush or new keys were written after it.
//   - No later backup reaches the same power of two. A slow loss escapes the first rule, because
//     each backup resembles its successors. Fixed thresholds keep such small steps from adding up.
func precedesLoss(counts, mostLater, newest map[int]uint64) bool {
	for group, keys := range counts {
		most := mostLater[group]
		if keys > most && (keys > 2*newest[group] || bits.Len64(keys) > bits.Len64(most)) {
			return true
		}
	}
	return false
}

// Prune applies retention after the scheduled backup published was taken. It keeps the newest keep
// backups of the same owner, and the older ones that it returns, which may be from before a loss of
// keys. It also removes the remains of the uploads that published has superseded.
//
// Prune continues after a failed removal and returns the first error. A truncated backup that has
// not expired is an error too.
func Prune(ctx context.Context, store Store, published Name, keep int) (protected []Name, err error) {
	files := make(map[string]int64)
	for _, prefix := range []string{"", manifestPrefix} {
		found, err := store.List(ctx, prefix+string(published.Owner))
		if err != nil {
			return nil, err
		}
		maps.Copy(files, found)
	}
	maps.DeleteFunc(files, func(file string, _ int64) bool { return sequenceOf(file, published.Owner) == 0 })
	entries, err := readCatalog(ctx, store, files)
	if err != nil {
		return nil, err
	}
	expired, protected := selectExpired(entries, keep)
	var errs []error
	for _, entry := range slices.Backward(entries) {
		file := entry.String()
		if slices.Contains(expired, entry.Name) {
			err := store.remove(ctx, file)
			if err == nil {
				continue
			}
			errs = append(errs, err)
		} else if entry.State == Truncated {
			errs = append(errs, fmt.Errorf("%s has %d bytes instead of %d; check the storage and remove the file",
				store.Location(file), entry.Size, entry.Manifest.Size))
		}
		delete(files, manifestName(file)) // it stays with its backup
	}
	return protected, cmp.Or(append(errs, removeRemains(ctx, store, published, files))...)
}

// removeRemains removes the manifests and partial files among files, and all unfinished uploads, if
// published has superseded them.
func removeRemains(ctx context.Context, store Store, published Name, files map[string]int64) error {
	// An upload with a higher sequence number is in progress on another node if this one was paused.
	isSuperseded := func(file string) bool {
		sequence := sequenceOf(file, published.Owner)
		return 0 < sequence && sequence <= published.Sequence
	}
	var errs []error
	for file := range files {
		if _, isBackup := ParseName(file); !isBackup && isSuperseded(file) {
			errs = append(errs, store.remove(ctx, file))
		}
	}
	return cmp.Or(append(errs, store.abortUploads(ctx, string(published.Owner), isSuperseded))...)
}

// sequenceOf returns the sequence number of a scheduled backup of owner, of its manifest or of its
// partial file. It returns 0 for all other files.
func sequenceOf(file string, owner Owner) uint64 {
	name, ok := ParseName(strings.TrimSuffix(strings.TrimPrefix(file, manifestPrefix), ".json"))
	ok = ok && (file == name.String() || file == manifestName(name.String()))
	if match := partialPattern.FindStringSubmatch(file); match != nil {
		name = parseStem(match)
		ok = true
	}
	if !ok || name.Owner != owner {
		return 0
	}
	return name.Sequence
}
