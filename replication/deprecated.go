package replication

import "github.com/protocol7/snakes/replication/internal/kv"

// Stretch is the former name of [RangeResult].
//
// Deprecated: Use [RangeResult].
type Stretch = kv.RangeResult

// Held is the former name of [KeyVersion].
//
// Deprecated: Use [KeyVersion].
type Held = kv.KeyVersion

// ErrUnread is the former name of [ErrTemporarilyUnreadable].
//
// Deprecated: Use [ErrTemporarilyUnreadable].
var ErrUnread = kv.ErrTemporarilyUnreadable
