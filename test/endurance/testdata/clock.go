// This file is not a package of its own. The endurance tests add it to package node with a build overlay.

package node

import (
	"os"
	"time"
)

// clockOffset is zero unless the variable is set.
var clockOffset, _ = time.ParseDuration(os.Getenv("CLOCK_OFFSET"))

func shiftedNow() time.Time { return time.Now().Add(clockOffset) }
