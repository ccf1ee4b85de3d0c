package disk

import (
	"path/filepath"
	"testing"
)

func TestSpaceAtReportsFreeSpace(t *testing.T) {
	room, err := SpaceAt(t.TempDir())
	if err != nil || room.Size == 0 || room.Free > room.Size || room.FreeFiles > room.Files {
		t.Errorf("got %+v, %v, want some room", room, err)
	}
	if room, err := SpaceAt(filepath.Join(t.TempDir(), "none")); err == nil {
		t.Errorf("where there is no directory: got %+v, want an error", room)
	}
}
