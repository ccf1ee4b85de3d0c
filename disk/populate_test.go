package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// fillWith returns a function for Populate that saves text as the state "source".
func fillWith(text string) func(string) error {
	return func(dir string) error {
		s, err := Open(Config{Dir: dir})
		if err != nil {
			return err
		}
		return errors.Join(s.SaveState("source", []byte(text)), s.Close())
	}
}

func TestPopulateFillsOnlyANewDirectoryAndSurvivesCrashes(t *testing.T) {
	moved := func(names ...string) func(string) error {
		return func(dir string) error {
			err := fillWith("first")(filepath.Join(dir, importedDir))
			for _, name := range names {
				err = errors.Join(err, os.Rename(filepath.Join(dir, importedDir, name), filepath.Join(dir, name)))
			}
			return err
		}
	}
	for name, row := range map[string]struct {
		before        func(dir string) error
		isInterrupted bool
		want          string
	}{
		"missing":           {os.Remove, false, "second"},
		"a new volume":      {func(dir string) error { return os.Mkdir(filepath.Join(dir, "lost+found"), 0o700) }, false, "second"},
		"a store":           {fillWith("first"), false, "first"},
		"killed in fill":    {func(dir string) error { return fillWith("first")(filepath.Join(dir, importingDir)) }, true, "second"},
		"killed after fill": {moved(), true, "first"},
		"killed in a move":  {moved(stateDir, keysDir), true, "first"},
	} {
		dir := t.TempDir()
		if err := row.before(dir); err != nil {
			t.Fatal(err)
		}
		if row.isInterrupted {
			if _, err := Open(Config{Dir: dir}); !errors.Is(err, errUnfinished) {
				t.Errorf("%s: Open returned %v, want %v", name, err, errUnfinished)
			}
		}
		err := Populate(dir, func(partial string) error {
			if _, err := os.Stat(partial); err == nil {
				t.Errorf("%s: fill has received the data of an earlier attempt", name)
			}
			if _, ok := errors.AsType[*InUseError](Populate(dir, fillWith("third"))); !ok {
				t.Errorf("%s: a concurrent call was not rejected", name)
			}
			return fillWith("second")(partial)
		})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		s, err := Open(Config{Dir: dir})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got, err := s.LoadState("source")
		if err = errors.Join(err, s.Close()); err != nil || string(got) != row.want {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, row.want)
		}
	}
}

func TestPopulateKeepsNothingOfAFailureAndRejectsOtherFiles(t *testing.T) {
	dir := t.TempDir()
	failure := errors.New("failed")
	err := Populate(dir, func(partial string) error { return errors.Join(fillWith("first")(partial), failure) })
	if entries, _ := os.ReadDir(dir); !errors.Is(err, failure) || len(entries) != 1 {
		t.Errorf("got %v and %v, want the failure and only the lock", err, entries)
	}
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Populate(dir, fillWith("second")); !errors.Is(err, ErrNotDataDirectory) {
		t.Errorf("got %v, want ErrNotDataDirectory", err)
	}
}
