package plan

import (
	"cmp"
	"crypto/sha256"
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
	"github.com/protocol7/snakes/node/lockkey"
	"github.com/protocol7/snakes/replication/version"
)

// plainText is the content type that nodes store for a value without one.
const plainText = "text/plain; charset=utf-8"

// Action is what a plan does with a key. Its text is shown to users.
type Action string

// The actions.
const (
	Unchanged Action = "unchanged" // the key is in the wanted state
	Add       Action = "add"
	Change    Action = "change"
	Delete    Action = "delete"
	Keep      Action = "keep" // the key is left alone although it differs; see Step.Reason
)

// Step is the part of a plan for one key.
type Step struct {
	Key    string `json:"key"`
	Action Action `json:"action"`
	Reason string `json:"reason,omitempty"`
	// ETag is the version that was compared, or empty if the key did not exist.
	ETag string `json:"-"`
}

// String returns the line that shows a step. It is safe to print, because keys are URL-encoded.
func (s Step) String() string {
	if s.Reason != "" {
		return string(s.Action) + " " + s.Key + " (" + s.Reason + ")"
	}
	return string(s.Action) + " " + s.Key
}

// Sort orders steps by their action and key. The writes come last, where the reader of a long list finds them.
func Sort(steps []Step) {
	order := []Action{Unchanged, Keep, Add, Change, Delete}
	slices.SortFunc(steps, func(a, b Step) int {
		return cmp.Or(slices.Index(order, a.Action)-slices.Index(order, b.Action), strings.Compare(a.Key, b.Key))
	})
}

// Operation returns the conditional write of a step that adds, changes or deletes. A delete ignores value.
func (s Step) Operation(value client.Value) client.Operation {
	condition := client.Condition{ETag: s.ETag, Absent: s.Action == Add}
	if s.Action == Delete {
		return client.Operation{Method: http.MethodDelete, Key: s.Key, Condition: condition}
	}
	return client.Operation{Method: http.MethodPut, Key: s.Key, Value: value, Condition: condition}
}

// Digest identifies the bytes and the content type of a value.
type Digest [sha256.Size]byte

// DigestOf returns the digest of a value.
func DigestOf(v client.Value) Digest {
	hash := sha256.New()
	hash.Write([]byte(cmp.Or(v.ContentType, plainText) + "\n"))
	hash.Write(v.Data)
	return Digest(hash.Sum(nil))
}

// IsOlder reports whether the version with ETag a precedes the one with ETag b. Both must come from a node.
func IsOlder(a, b string) bool {
	versionA, _ := version.Parse(strings.Trim(a, `"`)) // nodes send only valid ETags
	versionB, _ := version.Parse(strings.Trim(b, `"`))
	return versionA.Compare(versionB) < 0
}

// State is the result of reading a key.
type State struct {
	Key  string
	ETag string
	// Value is nil if the key does not exist.
	Value *client.Value
	// IsPartial means that Value lacks its Data, because it exceeds [MaxValue] or changed during the transfer.
	IsPartial bool
}

// IsLock reports whether the key is a lock, a semaphore or the lock of a Terraform state.
func (s State) IsLock() bool {
	return s.Value != nil && lockkey.IsLock(s.Key, s.Value.ContentType, s.Value.Data)
}

// Protection returns why a key belongs to a running application rather than to its configuration,
// or "" if it does not.
func (s State) Protection() string {
	switch {
	case s.Value == nil:
		return ""
	case s.IsLock():
		return "it is a lock"
	case keyfile.Entry{Type: s.Value.ContentType}.CollectionType() != "":
		return "it is a collection"
	case !s.Value.Ends.IsZero():
		return "it has a TTL"
	}
	return ""
}

// Decide returns the step that gives a key the wanted value without a TTL, or that deletes the key
// if want is nil.
func Decide(have State, want *Digest) Step {
	step := Step{Key: have.Key, ETag: have.ETag}
	switch {
	case have.Value == nil && want == nil:
		return Step{Key: have.Key, Action: Unchanged}
	case have.Value == nil:
		return Step{Key: have.Key, Action: Add}
	case want == nil && have.Protection() != "":
		step.Action = Keep
		step.Reason = have.Protection()
	case want == nil:
		step.Action = Delete
	case !have.IsPartial && have.Value.Ends.IsZero() && DigestOf(*have.Value) == *want:
		step.Action = Unchanged
	default:
		step.Action = Change
	}
	return step
}
