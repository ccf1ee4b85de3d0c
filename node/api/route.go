package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Route describes a request that clients can send.
type Route struct {
	// Name is the operationId in OpenAPI, by which generated clients name their functions. It never
	// changes.
	Name string
	// Path is exact, but its last part may be a variable: {key} or {member}.
	Path    string
	Methods []string
	// Role is the lowest role that may send the request.
	Role token.Role
	// Section is the section of the reference that has the request.
	Section string
	// Summary says in a few words what the request does, Description the rest in sentences.
	Summary, Description string
	// Query are the parameters that the request may have. All others are refused.
	Query []Parameter
	// Header are the request headers that change what it does, except those of all requests.
	Header []Parameter
	// Body describes the body of the request; nil: it has none.
	Body *Content
	// Answers are those of a request that succeeds.
	Answers []Answer
	// Errors are the codes of its errors, except those that follow from the other fields.
	Errors []string
	// serve answers the request, or returns an error before anything was answered.
	serve func(a *API, w *web.Response, r *http.Request, args arguments) error
}

// Parameter describes a parameter in the query of a request, or a header.
type Parameter struct {
	Name string
	// Description says in a few words what it does.
	Description string
	// Schema describes its values; nil: any text.
	Schema schema
	// Required: a request without it is an error.
	Required bool
	// parse reads the text of the parameter into the arguments; nil: the handler reads it.
	parse func(name, text string, into *arguments) error
}

// Content describes a body.
type Content struct {
	// Type is the media type.
	Type string
	// Value has the Go type of the JSON, or of the data of each event; nil: other text, or any
	// bytes.
	Value any
}

const (
	// eventStream is the media type of server-sent events, anyType that of any bytes.
	eventStream = "text/event-stream"
	anyType     = "*/*"
)

// Answer describes an answer that is no error.
type Answer struct {
	Status      int
	Description string
	// Header are the names of its headers, except those of all answers.
	Header []string
	// Body is nil if there is none.
	Body *Content
}

// Routes registers all requests of clients with a web.Mux.
func (a *API) Routes(handle web.HandleFunc) {
	for i := range routes {
		route := &routes[i]
		handle(route.Path, route.Role, func(w *web.Response, r *http.Request) error { return route.serveRequest(a.For(w.Grant), w, r) }, route.Methods...)
	}
}

// NotFound returns the error for a request without a route. allow lists the methods that the path
// has.
func (a *API) NotFound(r *http.Request, allow string) error {
	path := web.Path(r)
	switch {
	case path == "/" && (r.Method == http.MethodPut || r.Method == http.MethodDelete): // a key is missing
	case allow != "" && r.Method == http.MethodPost && !strings.HasPrefix(path, "/-/"): // curl -d or -F
		return errkind.Errorf(errkind.ErrMethod, "This path allows %s. To store a file, use curl -T FILE URL. To store text, use curl -X PUT -d TEXT URL", allow)
	case allow != "":
		return errkind.Errorf(errkind.ErrMethod, "This path allows %s.", allow)
	case web.IsPeer(r):
		return errkind.Errorf(errkind.ErrNoResource, "This path does not exist.")
	case strings.HasPrefix(path, "/-/"):
		return errkind.Errorf(errkind.ErrNoResource, "This path does not exist. GET /-/ lists the available endpoints.")
	}
	return checkKey(keyFromPath(r, "/"))
}

// splitPath returns the path up to its variable, and whether it has one.
func (r *Route) splitPath() (prefix string, hasVariable bool) {
	prefix, _, hasVariable = strings.Cut(r.Path, "{")
	return prefix, hasVariable
}

// serveRequest answers a request for this route.
func (r *Route) serveRequest(a *API, w *web.Response, request *http.Request) error {
	args, err := r.parseRequest(a, request)
	if err != nil {
		return err
	}
	if err := a.checkScope(args.key); err != nil {
		return err
	}
	if r.Role >= token.Write && args.key != "" {
		if err := a.checkWritable(w, request, args); err != nil {
			return err
		}
	}
	return r.serve(a, w, request, args)
}

// parseRequest returns the arguments of a request for this route.
func (r *Route) parseRequest(a *API, request *http.Request) (args arguments, err error) {
	if strings.HasSuffix(r.Path, "{key}") {
		prefix, _ := r.splitPath()
		args.key = keyFromPath(request, prefix)
		if err := r.checkKey(a, args.key); err != nil {
			return args, err
		}
	}
	if err := r.parseQuery(request, &args); err != nil {
		return args, err
	}
	for _, p := range r.Query {
		if text, present := args.lookup(p.Name); present && p.parse != nil {
			if err := p.parse(p.Name, text, &args); err != nil {
				return args, err
			}
		}
	}
	if r.Path != valuePath {
		return args, nil
	}
	if args.key, err = args.parseKey(); err != nil {
		return args, err
	}
	return args, r.checkKey(a, args.key)
}

// checkKey returns why this request cannot be made for key, or nil.
func (r *Route) checkKey(a *API, key string) error {
	if r.Role >= token.Write && a.PlainKeys {
		if err := a.checkAccepted(key); err != nil {
			return err
		}
	}
	return checkKey(key)
}

// parseQuery reads the parameters into args. Nearly all requests have at most one, without
// escapes; for those it allocates nothing.
func (r *Route) parseQuery(request *http.Request, args *arguments) error {
	query := request.URL.RawQuery
	if query == "" {
		return nil
	}
	isKnown := func(name string) bool {
		return slices.ContainsFunc(r.Query, func(p Parameter) bool { return p.Name == name })
	}
	if name, text, _ := strings.Cut(query, "="); !strings.ContainsAny(query, "&%+") && isKnown(name) {
		args.name = name
		args.text = text
		return nil
	}
	known := make([]string, len(r.Query))
	for i, p := range r.Query {
		known[i] = p.Name
	}
	var err error
	args.several, err = web.ParseQuery(request, known...)
	return err
}

// arguments are what a handler gets of the path and the query of its request.
type arguments struct {
	// key is the {key} of the path, spelled as keys are stored.
	key string
	// level is how many members have to take part.
	level replication.Level
	// seen are the writes that the answer must not be older than; nil: any answer will do.
	seen []version.Version
	// name and text are of the only parameter; several has all if there are more.
	name, text string
	several    map[string]string
}

// lookup returns the text of a parameter, and whether the request has it.
func (g arguments) lookup(name string) (text string, present bool) {
	if g.name == name && name != "" {
		return g.text, true
	}
	text, present = g.several[name]
	return text, present
}

// hasAny reports whether the request has one of the parameters, such as a flag.
func (g arguments) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, present := g.lookup(name); return present })
}

// parseFlag checks a parameter that can only be 1, see hasAny.
func parseFlag(name, text string, _ *arguments) error {
	if text != "1" {
		return errkind.Errorf(errkind.ErrBadParameter, "%s must be 1 or omitted, not %q.", name, web.Truncate(text))
	}
	return nil
}

// parseLevel reads a consistency level.
func parseLevel(name, text string, into *arguments) (err error) {
	if into.level, err = replication.ParseLevel(text); err != nil {
		return errkind.Errorf(errkind.ErrBadParameter, "%s must be one, quorum, all or a positive integer of at most 9 digits, not %q.", name, web.Truncate(text))
	}
	return nil
}
