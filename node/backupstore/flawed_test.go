package backupstore

import (
	"slices"
	"testing"
)

func TestFlawedBackupsDisplaceOnlyEachOther(t *testing.T) {
	manifests := map[rune]Manifest{
		'g': {}, 'i': {Unreadable: 1, IsExtra: true}, 's': {Suspect: []int{9}, IsExtra: true},
	}
	// Each letter is a good, incomplete or suspect backup, newest first. A dash is one that has expired.
	for backups, want := range map[string]string{
		"iiiiggg": "ii--gg-",
		"ssisg":   "ss--g",
		"gsgsg":   "gsg--",
		"ggis":    "gg--",
	} {
		var entries []Entry
		for i, kind := range backups {
			name := Name{Sequence: uint64(len(backups) - i), Keys: 10}
			entries = append(entries, Entry{Name: name, State: Complete, Manifest: manifests[kind]})
		}
		expired, _ := selectExpired(entries, 2)
		got := []byte(backups)
		for i, entry := range entries {
			if slices.Contains(expired, entry.Name) {
				got[i] = '-'
			}
		}
		if string(got) != want {
			t.Errorf("keeping two of %s leaves %s, want %s", backups, got, want)
		}
	}
}
