package wire

import (
	"errors"
	"time"
)

// KeepAliveTime is how long a node that is about to stop still serves requests after a response that
// has kept its connection open. Clients can send a write in that time without risking an unknown outcome.
const KeepAliveTime = 300 * time.Millisecond

// ErrStopped is the error of the in-process transport once its node has stopped. Clients do not retry it.
var ErrStopped = errors.New("the node has stopped")
