package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"
)

// scheduled returns the scheduled backups of owner among files, newest first.
func scheduled(files []string, owner Owner) (names []Name) {
	for _, file := range files {
		if name, ok := ParseName(file); ok && name.Owner == owner && name.Sequence > 0 {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b Name) int {
		return cmp.Or(cmp.Compare(b.Sequence, a.Sequence), cmp.Compare(b.String(), a.String()))
	})
	return names
}

// NextSequence returns the sequence number for the next scheduled backup of owner.
func NextSequence(ctx context.Context, store Store, owner Owner) (uint64, error) {
	files, err := store.List(ctx, string(owner))
	if err != nil {
		return 0, err
	}
	if names := scheduled(files, owner); len(names) > 0 {
		return names[0].Sequence + 1, nil
	}
	return 1, nil
}

// selectExpired divides the backups that follow the first keep into expired and protected ones.
// names must be sorted newest first.
//
// A backup is protected if it has more keys than every later one, and one of these rules applies:
//
//   - It has more than twice the keys of the newest backup. This keeps the last complete backup from
//     before a flush, even if other backups ran during the flush or new keys were written after it.
//   - No later backup reaches the same power of two. A slow loss escapes the first rule, because
//     each backup resembles its successors. Fixed thresholds keep such small steps from adding up.
func selectExpired(names []Name, keep int) (expired, protected []Name) {
	var mostKeys uint64 // among the later backups
	for i, name := range names {
		isBeforeLoss := name.Keys > mostKeys && name.Keys > 2*names[0].Keys
		isLastOfItsSize := bits.Len64(name.Keys) > bits.Len64(mostKeys)
		switch {
		case i < max(keep, 1):
		case isBeforeLoss, isLastOfItsSize:
			protected = append(protected, name)
		default:
			expired = append(expired, name)
		}
		mostKeys = max(mostKeys, name.Keys)
	}
	return expired, protected
}

// Prune applies retention after the scheduled backup published was taken. It keeps the newest keep
// backups of the same owner, and the older ones that it returns, which may be from before a loss of
// keys. It also removes the partial uploads that published has superseded.
func Prune(ctx context.Context, store Store, published Name, keep int) (protected []Name, err error) {
	files, err := store.List(ctx, string(published.Owner))
	if err != nil {
		return nil, err
	}
	expired, protected := selectExpired(scheduled(files, published.Owner), keep)
	var errs []error
	for _, name := range slices.Backward(expired) {
		errs = append(errs, store.remove(ctx, name.String()))
	}
	// An upload with a higher sequence number is in progress on another node if this one was paused.
	isSuperseded := func(file string) bool {
		var name Name
		if match := partialPattern.FindStringSubmatch(file); match != nil {
			name = parseStem(match)
		} else {
			name, _ = ParseName(file) // an unfinished server-side copy
		}
		return name.Owner == published.Owner && 0 < name.Sequence && name.Sequence <= published.Sequence
	}
	for _, file := range files {
		if strings.HasSuffix(file, partialSuffix) && isSuperseded(file) {
			errs = append(errs, store.remove(ctx, file))
		}
	}
	errs = append(errs, store.abortUploads(ctx, string(published.Owner), isSuperseded))
	return protected, cmp.Or(errs...)
}

// Newest returns the name of the newest backup in store. It fails if the store has backups of
// several clusters, because after a disaster the newest one belongs to the empty new cluster.
func Newest(ctx context.Context, store Store) (string, error) {
	files, err := store.List(ctx, "")
	if err != nil {
		return "", err
	}
	newest := make(map[Owner]Name)
	for _, file := range files {
		name, ok := ParseName(file)
		if !ok {
			continue
		}
		if _, found := newest[name.Owner]; !found {
			newest[name.Owner] = name
			if names := scheduled(files, name.Owner); len(names) > 0 {
				newest[name.Owner] = names[0]
			}
		}
		// Only the time relates a manual backup to the others.
		if name.Sequence == 0 && name.Time.After(newest[name.Owner].Time) {
			newest[name.Owner] = name
		}
	}
	owners := slices.Sorted(maps.Keys(newest))
	switch len(owners) {
	case 0:
		return "", fmt.Errorf("%s is a directory without backups that snakes has named; specify a file",
			store.Location(""))
	case 1:
		return newest[owners[0]].String(), nil
	}
	text := store.Location("") + " has backups of several clusters; specify a file. The newest of each cluster are:"
	for _, owner := range owners {
		text += "\n  " + store.Location(newest[owner].String())
	}
	return "", errors.New(text)
}
