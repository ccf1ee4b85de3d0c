package main

import "testing"

func TestSuggestedCommandsKeepTheirTarget(t *testing.T) {
	t.Parallel()
	r := &remoteCommands{servers: []string{"https://me:secret@a:1", "b"}, tokenFile: "my token", caFile: "ca.pem"}
	const target = "snakes --server https://a:1,b --token-file 'my token' --cacert ca.pem "
	for message, want := range map[string]string{
		"run 'snakes db drop 0' first":         "run '" + target + "db drop 0' first",
		"snakes delete --prefix check":         target + "delete --prefix check",
		"retry: snakes recover --accept-loss":  "retry: " + target + "recover --accept-loss",
		"snakes token revoke --id 1f29be4a":    target + "token revoke --id 1f29be4a",
		"snakes forget b, or snakes forget c":  target + "forget b, or " + target + "forget c",
		"run snakes import redis://a/0":        "run " + target + "import redis://a/0",
		"snakes forget c --server http://c:1":  "",
		"Run 'snakes restore --help' for help": "",
		"'snakes members' lists them":          "",
	} {
		if want == "" {
			want = message
		}
		if got := r.addTarget(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := new(remoteCommands).addTarget(message); got != message {
			t.Errorf("without --server: got %q, want %q", got, message)
		}
	}
}
