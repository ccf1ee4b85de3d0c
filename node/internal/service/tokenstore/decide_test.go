package tokenstore

import "testing"

func TestDecide(t *testing.T) {
	for name, row := range map[string]struct {
		facts facts
		want  decision
	}{
		"file token":                    {facts{source: inFile}, accept},
		"file token without a majority": {facts{source: inFile, isFailing: true, hasWaited: true}, accept},

		"confirmed":                      {facts{source: inRecord, isConfirmed: true}, accept},
		"confirmed, and a renewal fails": {facts{source: inRecord, isConfirmed: true, isFailing: true, hasWaited: true}, accept},
		"unconfirmed":                    {facts{source: inRecord}, wait},
		"after an earlier failure":       {facts{source: inRecord, isFailing: true}, wait},
		"after its own wait":             {facts{source: inRecord, hasWaited: true}, unavailable},

		"local read":                     {facts{source: inRecord, need: ReadsLocally}, accept},
		"local write":                    {facts{source: inRecord, need: WritesLocally}, wait},
		"local write without a majority": {facts{source: inRecord, need: WritesLocally, isFailing: true}, accept},
		"local write after a timeout":    {facts{source: inRecord, need: WritesLocally, hasWaited: true}, accept},

		"unknown, no stored tokens":  {facts{}, reject},
		"unknown, confirmed":         {facts{mayBeStored: true, isConfirmed: true}, reject},
		"unknown, unconfirmed":       {facts{mayBeStored: true}, wait},
		"unknown, for a local read":  {facts{mayBeStored: true, need: ReadsLocally}, wait},
		"unknown, for a local write": {facts{mayBeStored: true, need: WritesLocally, isFailing: true, hasWaited: true}, unavailable},
	} {
		if got := decide(row.facts); got != row.want {
			t.Errorf("%s: got %d, want %d", name, got, row.want)
		}
	}
}
