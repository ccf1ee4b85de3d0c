package node

import (
	"os"
	"time"
)

// clockOffset is zero unless the variable is set.
var clockOffset, _ = time.ParseDuration(os.Getenv("CLOCK_OFFSET"))

func shiftedNow() time.Time { return time.Now().Add(clockOffset) }
