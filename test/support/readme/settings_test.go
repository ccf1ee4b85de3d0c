package readme

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSettingsIncludeLinkedRecipes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"libraries.md": "# Libraries\n\n## redis-py\n\n```python\nrecipe\n```\n\n## Other\n\n```js\nother\n```\n",
		"queues.md": "# Queues\n\n### Some Queue\n\nWith the [recipe](libraries.md#redis-py):\n\n" +
			"```python\nredis://HOST:9000/9\n```\n\n### Broken\n\n[recipe](libraries.md#missing)\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for section, want := range map[string]string{
		"libraries.md#redis-py": "recipe\n",
		"queues.md#some-queue":  "recipe\nredis://snakes/9\n",
		"queues.md#broken":      "",
		"queues.md#missing":     "",
		"missing.md#redis-py":   "",
	} {
		if got, err := Settings(dir, section); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", section, got, err, want)
		}
	}
}
