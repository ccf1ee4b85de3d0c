package errkind

// Class groups the kinds of errors to which a client reacts in the same way. Each protocol maps the
// classes to its own replies.
type Class int

// The classes of errors. Those before Internal mean that the request is at fault.
const (
	Invalid            Class = iota + 1 // the request is malformed
	Unauthenticated                     // the credentials are missing or unknown
	Forbidden                           // the credentials do not allow the request
	NotFound                            // the key, member or path does not exist
	BadMethod                           // the path does not support the operation
	Timeout                             // the client was too slow, or canceled the request
	Conflict                            // the current state does not allow the request
	Gone                                // the subject of the request was permanently removed
	LengthRequired                      // the request does not state its length
	PreconditionFailed                  // a condition of the request is false
	TooLarge                            // the request or its response exceeds a limit
	Misdirected                         // the request was meant for another node or cluster

	// The remaining classes mean that the node could not serve a valid request.

	Internal    // a bug or corrupt data
	Unsupported // the node or its cluster lacks the feature
	Unavailable // a temporary failure; see [IsRetryable]
	NoSpace     // a disk, the memory or a token's size limit is exhausted

	// NumClasses is one more than the highest class.
	NumClasses
)

// IsServerError reports whether the node, rather than the request, caused the error.
func (c Class) IsServerError() bool { return c >= Internal }
