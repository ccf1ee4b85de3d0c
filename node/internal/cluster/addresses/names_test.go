package addresses

import "testing"

// A new machine replaces a lost one by name, so all releases must shorten names in the same way.
func TestLongNamesAreShortenedInTheMiddle(t *testing.T) {
	const name = "sessions-of-the-shop-in-the-north.release-2026-blue.with-a-name"
	for given, want := range map[string]string{
		name:         name, // 63 characters
		name + "-0":  "sessions-of-the-shop-in-the-north.rele-a2442920-e.with-a-name-0",
		name + "-10": "sessions-of-the-shop-in-the-north.rele-d2e17c34-with-a-name-10",
	} {
		if got := ShortenName(given); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}
