package errkind

import "net/http"

// statuses maps each class of error to its HTTP status.
var statuses = [NumClasses]int{
	Invalid:            http.StatusBadRequest,
	Unauthenticated:    http.StatusUnauthorized,
	Forbidden:          http.StatusForbidden,
	NotFound:           http.StatusNotFound,
	BadMethod:          http.StatusMethodNotAllowed,
	Timeout:            http.StatusRequestTimeout,
	Conflict:           http.StatusConflict,
	Gone:               http.StatusGone,
	LengthRequired:     http.StatusLengthRequired,
	PreconditionFailed: http.StatusPreconditionFailed,
	TooLarge:           http.StatusRequestEntityTooLarge,
	Misdirected:        http.StatusMisdirectedRequest,
	Internal:           http.StatusInternalServerError,
	Unsupported:        http.StatusNotImplemented,
	Unavailable:        http.StatusServiceUnavailable,
	NoSpace:            http.StatusInsufficientStorage,
}

// HTTPStatus returns the HTTP status of the response for err.
func HTTPStatus(err error) int { return statuses[Of(err).Class] }
