package redisjson

import "github.com/protocol7/snakes/node/internal/frontend/clientconn"

// Form is the kind of a request. Its value is the end of the path.
type Form string

// The forms of a request.
const (
	Single      Form = ""
	Pipeline    Form = "/pipeline"
	Transaction Form = "/multi-exec"
)

// Request is an HTTP request with Redis commands.
type Request struct {
	Form     Form
	Commands Commands
	// Token is empty if the client has sent none. Database is the argument of SELECT.
	Token, Database string
	Conn            *clientconn.Tracked
	Response        Response
	Host            Host
}

// Host is the HTTP server of a Request. Short requests call neither method.
type Host interface {
	// OnInterrupt arranges for cancel to be called when the client disconnects, its token is revoked, or the node is
	// drained or stops. Only the first call counts.
	OnInterrupt(cancel func())
	// AdmitWait is called before a blocking command waits. bytes is the memory that the command keeps meanwhile.
	// After an error, the command must not wait.
	AdmitWait(bytes int64) error
}
