package admin

import (
	"maps"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/token"
)

func TestParseList(t *testing.T) {
	got, err := ParseList([]string{"0-2, 9999", "2-3:redeliver 03,", ""})
	want := map[int]head.Settings{0: {}, 1: {}, 2: {Redeliver: true}, 3: {Redeliver: true}, 9999: {}}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, text := range []string{"-1", "3-1", "1-", "10000", "0..15", "1:retry", "all", "1-2-3", "0-256", "+1"} {
		if got, err := ParseList([]string{text}); err == nil {
			t.Errorf("%q gives %v, want an error", text, got)
		}
	}
}

func FuzzParseList(f *testing.F) {
	f.Add("0-8,9:redeliver")
	f.Fuzz(func(t *testing.T, text string) {
		listed, _ := ParseList([]string{text})
		for number := range listed {
			if number < 0 || number > token.MaxDatabase || len(listed) > maxListed {
				t.Fatalf("%q gives %d databases, including %d", text, len(listed), number)
			}
		}
	})
}
