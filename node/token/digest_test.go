package token

import "testing"

func TestDigestDependsOnTokensGrantsAndKeyButNotOnLayout(t *testing.T) {
	digest := func(text, key string) string {
		t.Helper()
		set, err := Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return set.Digest([]byte(key))
	}
	first := "admin " + admin + "\n"
	want := digest(first+"write "+reader+" db=1 max-size=1GiB", "key")
	if got := digest("# shop\nWRITE "+reader+" max-size=1024MiB prefix=1/\r\n\n"+first, "key"); got != want {
		t.Errorf("another layout: got %s, want %s", got, want)
	}
	for name, got := range map[string]string{
		"key":         digest(first+"write "+reader+" db=1 max-size=1GiB", "other"),
		"token":       digest(first+"write "+reader+"x db=1 max-size=1GiB", "key"),
		"scope":       digest(first+"write "+reader+" db=2 max-size=1GiB", "key"),
		"limit":       digest(first+"write "+reader+" db=1 max-size=1GB", "key"),
		"evict":       digest(first+"write "+reader+" db=1 max-size=1GiB evict=true", "key"),
		"bulk-delete": digest(first+"write "+reader+" db=1 max-size=1GiB bulk-delete=deny", "key"),
		"removed":     digest(first, "key"),
	} {
		if got == want {
			t.Errorf("%s: the digest has not changed", name)
		}
	}
}
