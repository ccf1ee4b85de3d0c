//go:build !linux

package clientconn

// Socket is implemented only on Linux.
type Socket struct{}

// ServeSocket returns immediately, so the caller uses Read and Write.
func (c *Conn) ServeSocket(func(*Socket) (isDone bool)) {}

// TryWrite writes nothing, so the caller uses Write.
func (c *Conn) TryWrite([]byte) int { return 0 }

func (c *Conn) tryWriteParts([][]byte) int { return 0 }

// Read is never called.
func (*Socket) Read([]byte) (int, error) { return 0, ErrNothingArrived }

// Write is never called.
func (*Socket) Write([]byte) int { return 0 }
