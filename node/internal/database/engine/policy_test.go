package engine

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

func TestATransactionCannotLeaveItsScope(t *testing.T) {
	const foreign = "9/other"
	confined := map[string]func(*Tx){
		"Get":             func(tx *Tx) { tx.Get(foreign) },
		"Put":             putBytes(foreign, 1),
		"GetToReplace":    func(tx *Tx) { tx.GetToReplace(foreign) },
		"Delete":          func(tx *Tx) { tx.Delete(foreign) },
		"Rename":          func(tx *Tx) { tx.Rename("9/own:key", foreign) },
		"Watch":           func(tx *Tx) { tx.Watch(foreign) },
		"HasChanged":      func(tx *Tx) { tx.HasChanged(Watch{key: foreign}) },
		"List":            func(tx *Tx) { tx.List(replication.Span{Prefix: "9/", Limit: 1}) },
		"Name":            func(tx *Tx) { tx.Name(foreign) },
		"KeepName":        func(tx *Tx) { tx.KeepName(foreign, foreign) },
		"Len":             func(tx *Tx) { tx.Len() },
		"Flush":           func(tx *Tx) { tx.Flush() },
		"Hold":            func(tx *Tx) { tx.Hold(foreign, []byte("job"), 0) },
		"DropHolds":       func(tx *Tx) { tx.DropHolds(foreign) },
		"DropHoldsWithin": func(tx *Tx) { tx.DropHoldsWithin("9/", "") },
	}
	// These reveal and change no key. Pages are reached only through the value of their key.
	harmless := []string{"Abort", "Catch", "ChargeMembers", "ShareAllowance", "Growth", "NotePush", "NoteRemoval", "Pages", "Settings"}
	harmless = append(harmless, "IsExclusive", "NoteReply", "NoteWorker", "MaxValue", "Lap", "Time")
	planted := []string{"ExceedLimit", "KeptBytes", "ForgetHolds", "ForgetDirectKeys", "ForgetLacking", "IgnoreMissedHeads", "ForgetMarks", "OmitUnstoredValues", "ForgetTrees", "IgnoreNewerRecords"} // see export_test.go
	for method := range reflect.TypeFor[*Tx]().Methods() {
		if confined[method.Name] == nil && !slices.Contains(slices.Concat(harmless, planted), method.Name) {
			t.Errorf("make Tx.%s call authorize and add it to this test, or list it as harmless", method.Name)
		}
	}
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		policy := (*access.Quotas)(nil).Policy(token.Grant{Role: token.Write, Prefix: "9/own:"})
		n.must(n.run(policy, putBytes("9/own:key", 1)))
		for name, run := range confined {
			if err := n.run(policy, run); !errors.Is(err, errkind.ErrForbidden) {
				t.Errorf("%s: got %v, want %v", name, err, errkind.ErrForbidden)
			}
		}
	})
}
