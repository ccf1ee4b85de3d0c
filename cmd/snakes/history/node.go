package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// requestTimeout exceeds the time that a running node takes for any response.
const requestTimeout = 10 * time.Second

// errGateway reports a response that came from a proxy instead of a node.
var errGateway = errors.New("the response came from a gateway")

// Endpoint is a node as its clients see it.
type Endpoint struct {
	URL   string
	HTTP  *http.Client
	Token string // is sent with each request, unless it is empty
	// Redis holds the connections for Redis commands. If it is nil, mixed keys are used over HTTP
	// only.
	Redis *Pool
}

// Response is a response. Err is set if the response is missing or incomplete.
type Response struct {
	Status   int
	Version  version.Version
	Body     string
	Err      error
	invalid  error  // why the response is invalid
	existing uint64 // see Operation.Existing
	// unsent is true if the node did not get the request, and unversioned if the response is not
	// expected to have a version.
	unsent, unversioned bool
}

// Request sends one HTTP request and returns the response. It is safe for concurrent use.
func (e Endpoint) Request(method, path, body string, header http.Header) (a Response) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, e.URL+path, strings.NewReader(body))
	if err != nil {
		return Response{Err: err}
	}
	maps.Copy(request.Header, header)
	if e.Token != "" {
		request.Header.Set("Authorization", "Bearer "+e.Token)
	}
	response, err := e.HTTP.Do(request)
	if err != nil {
		return Response{Err: err}
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	a = Response{Status: response.StatusCode, Body: string(content), Err: err}
	if a.Status >= http.StatusInternalServerError && response.Header.Get("Snakes-Node") == "" {
		a.Err = errGateway
	}
	if tag := response.Header.Get("ETag"); tag != "" {
		a.Version, a.invalid = version.Parse(strings.Trim(tag, `"`))
	}
	return a
}

// fillIn records the response in o.
func (a Response) fillIn(o *Operation) {
	o.Status = a.Status
	o.Version = a.Version
	o.Existing = a.existing
	o.Outcome = Unknown
	invalid := a.invalid
	reads := o.Kind == Get || o.Kind == Take
	switch {
	case a.unsent:
		o.Outcome = Refused
	case a.Err != nil && (reads || o.Kind == Add || a.Status/100 != 2):
		o.Version = version.Version{} // the response is missing or incomplete
		o.Why = a.Err.Error()
	case reads && a.Status == http.StatusOK:
		number, err := NumberOf(o.Key, a.Body)
		o.Outcome = Done
		o.Value = number
		invalid = errors.Join(invalid, err)
	case reads && a.Status == http.StatusNotFound:
		o.Outcome = Absent
		o.Version = version.Version{} // a tombstone's version identifies no value
	case o.Kind == Add && a.Status == http.StatusOK:
		number, err := NumberOf(o.Key, a.Body)
		o.Outcome = Done
		o.Value = number
		invalid = err
	case o.Kind == Put && a.Status == http.StatusCreated, o.Kind == Remove && a.Status == http.StatusNoContent:
		o.Outcome = Done
	case a.Status/100 == 4, a.Status == http.StatusNotImplemented:
		o.Outcome = Refused
	case a.Status == http.StatusServiceUnavailable || a.Status == http.StatusInsufficientStorage:
		var problem struct {
			Type, Detail string
			Written      any
		}
		invalid = errors.Join(invalid, json.Unmarshal([]byte(a.Body), &problem))
		o.Why = problem.Detail
		o.Overloaded = strings.HasSuffix(problem.Type, ":overloaded")
		if problem.Written == false {
			o.Outcome = Refused
		}
	default:
		invalid = errors.Join(invalid, fmt.Errorf("unexpected response %d %.200q", a.Status, a.Body))
	}
	if o.Outcome == Done && o.Version.IsZero() && !a.unversioned {
		invalid = errors.Join(invalid, errors.New("the response has no ETag"))
	}
	if invalid != nil {
		o.Note = invalid.Error()
	}
}
