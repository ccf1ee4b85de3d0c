package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/redis/redisjson"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// routes describes all endpoints. The router, the guard, the index and the OpenAPI document are
// derived from it. The key routes come first because they are the most frequent. It is filled by
// init and never changes afterwards. It cannot have an initializer, because handlers refer to it,
// which would be an initialization cycle.
//
// To add a route:
//
//   - Describe it in one of the tables below, including the role that it requires.
//   - Write its handler as a method of API. The handler receives the key and the parameters as
//     arguments. Parameters that are not listed in Query have already been rejected.
//   - Add a request for it to the OpenAPI test in test/programs.
//   - Regenerate the tables of the reference: go test ./node/internal/http/api -run Reference -update
//   - Describe any new JSON fields in node/docs/reference/api.md.
var routes []Route

func init() {
	addRoutes("Keys", keyRoutes, withKeyParameter(keyRoutes, valuePath), stateRoutes, manyKeysRoutes)
	addRoutes("History", historyRoutes)
	addRoutes("Redis commands", redisRoutes)
	addRoutes("Locks", lockRoutes, withKeyParameter(lockRoutes, lockByKeyPath))
	addRoutes("Pub/sub", pubSubRoutes)
	addRoutes("Databases", databaseRoutes)
	addRoutes("Tokens", tokenRoutes)
	addRoutes("The cluster", clusterRoutes)
	addRoutes("The node", nodeRoutes)
	addRoutes("Operating", operatorRoutes, profileRoutes)
}

func addRoutes(section string, tables ...[]Route) {
	for _, r := range slices.Concat(tables...) {
		r.Section = section
		routes = append(routes, r)
	}
}

// These are the paths of the routes that take the key as a query parameter.
const (
	valuePath     = "/-/value"
	lockByKeyPath = "/-/lock"
)

// withKeyParameter returns copies of the routes that take the key as a query parameter. Generated
// clients need them, because keys may contain slashes and OpenAPI path variables may not (OpenAPI
// 3.1.0, Path Templating).
func withKeyParameter(routes []Route, path string) []Route {
	key := keyParameter("key", "the key, which may contain slashes")
	// The key stays required, so that the signatures of generated clients do not change. It may be
	// empty if a name is given.
	key.Required = true
	routes = slices.Clone(routes)
	for i := range routes {
		r := &routes[i]
		r.Name = strings.NewReplacer("Key", "Value", "Lock", "LockByKey").Replace(r.Name)
		r.Path = path
		r.Query = append([]Parameter{key, keyName}, r.Query...)
	}
	return routes
}

// These methods, parameters, headers and errors are shared by several routes.
var (
	getMethods = []string{http.MethodGet, http.MethodHead}
	postMethod = []string{http.MethodPost}

	readLevel  = levelParameter("r", "read consistency level (how many members must respond)")
	writeLevel = levelParameter("w", "write consistency level (how many members must store the write)")
	seenWrites = Parameter{
		Name:        "seen",
		parse:       parseSeen,
		Description: "up to 100 comma-separated ETags of writes that the response must reflect",
	}
	keyPrefix  = keyParameter("prefix", "the key prefix")
	namePrefix = Parameter{
		Name:        "name-prefix",
		Description: "alternative to `prefix`: a prefix of the keys' [names](formats.md#names)",
	}
	keyName = Parameter{
		Name: "name",
		Description: "alternative to `key`, which must then be empty or omitted: " +
			"the key's [name](formats.md#names), taken literally",
	}
	afterKey   = keyParameter("after", "the `next` field of the previous page")
	withValues = Parameter{
		Name: "values", Description: "`1` or `true` includes the values", parse: parseValuesFlag,
		Schema: schema{"type": "string", "enum": []string{"1"}},
	}
	pageLimit = Parameter{
		Name:        "limit",
		Description: "maximum number of keys per page",
		Schema:      schema{"type": "integer", "minimum": 1, "maximum": replication.MaxSpan, "default": defaultLimit},
	}
	backupDatabase = Parameter{
		Name:        "db",
		Description: "only the keys of the Redis database with this number, or with `none` those without a number",
		Schema:      schema{"type": "string", "pattern": "^(0|[1-9][0-9]{0,3}|none)$"},
	}
	backupPrefix = keyParameter("prefix", "only the keys with this prefix, within `db` if that is given")
	acceptedLoss = Parameter{
		Name:        "accept-loss",
		Description: "`1` confirms the data loss",
		Schema:      schema{"type": "string", "enum": []string{"1"}},
		Required:    true,
	}

	ifMatch = Parameter{
		Name:        "If-Match",
		Description: "write only if the current value has this ETag (compare-and-swap)",
	}
	ifNoneMatch = Parameter{
		Name: "If-None-Match",
		Description: "write only if the current value does not have this ETag; " +
			"with `*`, only if the key does not exist",
	}
	lastEventID = Parameter{Name: "Last-Event-ID", Description: "resume after the event with this id"}

	versionHeaders = []string{"ETag", "Last-Modified", "Expires", "Snakes-Acks"}
	readErrors     = []string{"quorum", "not-ready"}
	writeErrors    = []string{"quorum", "not-ready", "disk-full", "memory-full", "precondition-failed"}
)

var pretty = Parameter{
	Name: "pretty", Description: "indents the JSON; needs no value", Schema: schema{"type": "boolean"},
	parse: parsePretty,
}

func flagParameter(name, description string) Parameter {
	p := enumParameter(name, description, "1")
	p.parse = parseFlag
	return p
}

func enumParameter(name, description string, words ...string) Parameter {
	return Parameter{Name: name, Description: description, Schema: schema{"type": "string", "enum": words}}
}

func levelParameter(name, description string) Parameter {
	return Parameter{
		Name: name, parse: parseLevel, Description: description + ": `one`, `quorum`, `all` or a number",
		Schema: schema{"type": "string", "pattern": "^(one|quorum|all|[1-9][0-9]{0,8})$"},
	}
}

// keyParameter returns a parameter whose value is a key or a key prefix.
func keyParameter(name, description string) Parameter {
	return Parameter{
		Name:        name,
		Description: description,
		Schema:      schema{"type": "string", "maxLength": replication.MaxKeyBytes},
	}
}

// These bodies and responses are shared by several routes.
var (
	anyBody  = &Content{Type: anyType}
	textBody = &Content{Type: "text/plain"}

	indexResponses = []Response{
		{Status: http.StatusOK, Description: "the list of endpoints", Body: textBody},
		{Status: http.StatusSeeOther, Description: "redirects browsers to the web UI", Header: []string{"Location"}},
	}
	readyResponses = []Response{
		{Status: http.StatusOK, Description: "this node is ready", Body: textBody},
		{
			Status:      http.StatusServiceUnavailable,
			Description: "this node is not ready; the body lists the failed checks",
			Body:        textBody,
		},
	}
	acceptedResponses = []Response{{
		Status:      http.StatusAccepted,
		Description: "the operation has started",
		Body:        jsonOf(client.Accepted{}),
	}}
)

func jsonOf(v any) *Content      { return &Content{Type: "application/json", Value: v} }
func eventsOf(data any) *Content { return &Content{Type: eventStream, Value: data} }
func emptyResponse(description string) []Response {
	return []Response{{Status: http.StatusNoContent, Description: description}}
}

// okResponse returns the responses of a route that always succeeds with status 200.
func okResponse(description string, body *Content, header ...string) []Response {
	return []Response{{Status: http.StatusOK, Description: description, Header: header, Body: body}}
}

var keyRoutes = []Route{
	{
		Name:    "getKey",
		Path:    web.KeyPath,
		Methods: getMethods,
		Role:    token.Read,
		Summary: "read a value",
		Query: []Parameter{readLevel, seenWrites, {
			Name: "wait",
			Description: "how long to [wait](../watching.md#waiting-for-one-change), up to `1h`, " +
				"while the value or the delete matches `If-None-Match`, or without an ETag while the key is missing",
		}},
		Header: []Parameter{
			{Name: "If-Match", Description: "respond with 412 unless the value has this ETag"},
			{Name: "If-None-Match", Description: "respond with 304 if the value has this ETag"},
		},
		Responses: []Response{
			{
				Status:      http.StatusOK,
				Description: "the stored value",
				Header:      append([]string{"Content-Location"}, versionHeaders...),
				Body:        anyBody,
			},
			{Status: http.StatusNotModified, Description: "the value is unchanged", Header: versionHeaders},
		},
		Errors: append([]string{"not-found", "precondition-failed"}, readErrors...),
		serve:  (*API).getKey,
	},
	{
		Name:    "putKey",
		Path:    web.KeyPath,
		Methods: []string{http.MethodPut},
		Role:    token.Write,
		Summary: "store the request body as the value",
		Query: []Parameter{
			writeLevel,
			{
				Name: "ttl",
				Description: "time to live, such as `90s`, `30m` or `7d`; `keep` preserves the current expiry time. " +
					"A request without a body stores an empty value unless it has `value=keep`",
			},
			{Name: "ends", Description: "alternative to `ttl`: the expiry time in RFC 3339 format"},
			enumParameter("value", "`keep` changes only the TTL of the existing value; send no body", keep),
			{
				Name: "ID",
				Description: "the ID of the [state lock](../locks.md#opentofu-and-terraform) acquired with LOCK; " +
					"the response is 423 if that lock is not held",
			},
		},
		Header: []Parameter{ifMatch, ifNoneMatch, {Name: "Content-Type", Description: "stored with the value"}},
		Body:   anyBody,
		Responses: []Response{{
			Status:      http.StatusCreated,
			Description: "the value was stored",
			Header:      append([]string{"Location"}, versionHeaders...),
		}},
		Errors: append([]string{"not-found", "unsupported", "quota-exceeded"}, writeErrors...),
		serve:  (*API).putKey,
	},
	{
		Name:        "addToKey",
		Path:        web.KeyPath,
		Methods:     postMethod,
		Role:        token.Write,
		Summary:     "atomically add to a counter",
		Description: "A missing key counts as 0. See [Counters](../keys.md#counters).",
		Query: []Parameter{
			{
				Name:        "add",
				Description: "the amount to add, such as `1` or `-5`",
				Schema:      schema{"type": "integer", "format": "int64"},
				Required:    true,
			},
			{
				Name:        "ttl",
				Description: "time to live, such as `90s`, `30m` or `7d`; ignored if the value already has a TTL",
			},
			writeLevel,
			{
				Name: "ID",
				Description: "as for PUT; a POST without `add` that has a " +
					"[Terraform state](../locks.md#opentofu-and-terraform) is handled as a PUT",
			},
		},
		Responses: okResponse("the new value", textBody, "Expires", "Snakes-Acks", "Snakes-Seen"),
		Errors: []string{
			"method-not-allowed", "conflict", "unsupported", "quorum", "not-ready",
			"disk-full", "memory-full", "quota-exceeded",
		},
		serve: (*API).addToKey,
	},
	{
		Name:    "deleteKey",
		Path:    web.KeyPath,
		Methods: []string{http.MethodDelete},
		Role:    token.Write,
		Summary: "delete a key",
		Query:   []Parameter{writeLevel},
		Header:  []Parameter{ifMatch, ifNoneMatch},
		Responses: []Response{{
			Status:      http.StatusNoContent,
			Description: "the key was deleted or did not exist",
			Header:      []string{"ETag", "Last-Modified", "Snakes-Acks"},
		}},
		Errors: append([]string{"unsupported"}, writeErrors...),
		serve:  (*API).deleteKey,
	},
}

// OpenTofu and Terraform lock their state with these methods. OpenAPI 3.1 supports only the
// standard methods, so the document omits them.
const (
	methodLock   = "LOCK"
	methodUnlock = "UNLOCK"
)

var stateRoutes = []Route{
	{
		Name:        "lockState",
		Path:        web.KeyPath,
		Methods:     []string{methodLock},
		Role:        token.Write,
		Summary:     "lock an OpenTofu or Terraform state",
		Description: "See [OpenTofu and Terraform](../locks.md#opentofu-and-terraform).",
		Body:        textBody,
		Responses: []Response{
			{Status: http.StatusOK, Description: "the lock was acquired", Body: textBody},
			{
				Status:      http.StatusLocked,
				Description: "another client holds the lock; the body is its lock info as JSON",
				Body:        textBody,
			},
		},
		Errors: []string{"quorum", "not-ready", "disk-full", "memory-full", "quota-exceeded"},
		serve:  (*API).lockState,
	},
	{
		Name:    "unlockState",
		Path:    web.KeyPath,
		Methods: []string{methodUnlock},
		Role:    token.Write,
		Summary: "unlock the state; without a body, force-unlock it",
		Body:    textBody,
		Responses: []Response{
			{Status: http.StatusOK, Description: "the state is unlocked"},
			{
				Status:      http.StatusLocked,
				Description: "another client holds the lock; the body is its lock info as JSON",
				Body:        textBody,
			},
		},
		Errors: []string{"quorum", "not-ready", "disk-full", "memory-full", "precondition-failed"},
		serve:  (*API).unlockState,
	},
}

var redisRoutes = []Route{
	redisRoute("runCommand", redisjson.Single, `run a Redis command: ["LPUSH","jobs","TEXT"]`, []any{}, commandReply{}),
	redisRoute("runPipeline", redisjson.Pipeline, "run an array of commands in order", [][]any{}, []commandReply{}),
	redisRoute("runTransaction", redisjson.Transaction, "run an array of commands atomically",
		[][]any{}, []commandReply{}, "conflict"),
}

func redisRoute(name string, form redisjson.Form, summary string, body, result any, errors ...string) Route {
	failure := jsonOf(commandReply{})
	return Route{
		Name:    name,
		Path:    web.RedisPath + "/{number}" + string(form),
		Methods: postMethod,
		Role:    token.Read,
		Summary: summary,
		Description: "The required role is checked for each command. The error of a command is not a problem " +
			"document. See [Redis commands in JSON](#redis-commands-in-json).",
		Header: []Parameter{enumParameter("Upstash-Encoding", "`base64` encodes the strings of all results", "base64")},
		Body:   jsonOf(body),
		Responses: []Response{
			{Status: http.StatusOK, Description: "one reply per command", Body: jsonOf(result)},
			{Status: http.StatusBadRequest, Description: "the request was rejected", Body: failure},
			{Status: http.StatusServiceUnavailable, Description: "the node could not serve it", Body: failure},
			{Status: http.StatusInsufficientStorage, Description: "the error is `OOM`", Body: failure},
		},
		Errors:  errors,
		isLocal: true, // the session checks each command
		serve:   (*API).runCommands,
	}
}

const lockPath = "/-/locks/{key}"

var (
	lockHolderID = Parameter{Name: "holder", Description: "the `holder` field of the lock's grant", Required: true}
	lockErrors   = []string{"not-a-lock", "quorum", "not-ready", "disk-full", "memory-full", "quota-exceeded"}
)

var lockRoutes = []Route{
	{
		Name:        "acquireLock",
		Path:        lockPath,
		Methods:     postMethod,
		Role:        token.Write,
		Summary:     "acquire a lock",
		Description: "See [Locks](../locks.md).",
		Query: []Parameter{
			{Name: "ttl", Description: "how long the lock is held without a renewal (default `15s`)"},
			{Name: "wait", Description: "how long to wait for the lock, up to `1h` (default 0)"},
			{Name: "holder", Description: "a new random ID, such as a UUID, which makes the request safe to retry"},
			{Name: "waited", Description: "the time since the first attempt, to keep the place in the queue"},
			{Name: "purpose", Description: "a description for other clients"},
			{Name: "host", Description: "the client's host name (default: its address)"},
			{Name: "pid", Description: "the client's process ID", Schema: schema{"type": "integer", "minimum": 0}},
		},
		Responses: okResponse("the lock was acquired", jsonOf(wire.LockGrant{})),
		Errors:    append([]string{"lock-held", "too-large"}, lockErrors...),
		serve:     (*API).acquireLock,
	},
	{
		Name:      "renewLock",
		Path:      lockPath,
		Methods:   []string{http.MethodPut},
		Role:      token.Write,
		Summary:   "renew a lock",
		Query:     []Parameter{lockHolderID},
		Responses: okResponse("the TTL has restarted", jsonOf(wire.LockGrant{})),
		Errors:    append([]string{"lock-lost"}, lockErrors...),
		serve:     (*API).renewLock,
	},
	{
		Name:      "releaseLock",
		Path:      lockPath,
		Methods:   []string{http.MethodDelete},
		Role:      token.Write,
		Summary:   "release a lock",
		Query:     []Parameter{lockHolderID},
		Responses: emptyResponse("the lock was released"),
		Errors:    append([]string{"lock-lost"}, lockErrors...),
		serve:     (*API).releaseLock,
	},
	{
		Name:      "getLock",
		Path:      lockPath,
		Methods:   getMethods,
		Role:      token.Read,
		Summary:   "show the holder of a lock",
		Query:     []Parameter{pretty},
		Responses: okResponse("the state of the lock", jsonOf(lockStatus{})),
		Errors:    append([]string{"not-a-lock"}, readErrors...),
		serve:     (*API).getLock,
	},
}

var manyKeysRoutes = []Route{
	{
		Name:    "listKeys",
		Path:    "/-/keys",
		Methods: getMethods,
		Role:    token.Read,
		Summary: "list keys in order, 100 per page by default",
		Query: []Parameter{
			keyPrefix, namePrefix, afterKey, pageLimit, readLevel, seenWrites, withValues, pretty,
			{
				Name: "delimiter",
				Description: "a separator such as `/`, or several separated by commas; " +
					"lists one level of the hierarchy and groups deeper keys into folders",
			},
		},
		Responses: okResponse("one page of keys", jsonOf(KeyPage{}), "Link", "Snakes-Acks"),
		Errors:    append([]string{"precondition-failed"}, readErrors...),
		serve:     (*API).listKeys,
	},
	{
		Name:        "deleteKeys",
		Path:        "/-/keys",
		Methods:     []string{http.MethodDelete},
		Role:        token.Write,
		Summary:     "delete all keys with a prefix",
		Description: "See [Deleting by prefix](../keys.md#deleting-by-prefix).",
		Query: []Parameter{
			keyPrefix, namePrefix, flagParameter("all", "alternative to `prefix`: `1` deletes all keys"),
			{
				Name:        "limit",
				Description: "maximum number of keys to delete",
				Schema:      schema{"type": "integer", "minimum": 1},
			},
			{Name: "marker", Description: "the `marker` field of the previous response, to continue"},
		},
		Responses: okResponse("the number of deleted keys, and a marker if more remain",
			jsonOf(client.PrefixDeleted{}), "Snakes-Acks"),
		Errors: append([]string{"bad-key"}, writeErrors...),
		serve:  (*API).deletePrefix,
	},
	{
		Name:        "doBatch",
		Path:        "/-/batch",
		Methods:     postMethod,
		Role:        token.Read,
		Summary:     `execute many puts, gets and deletes: [{"put":"KEY","value":"TEXT"}]`,
		Description: "The required role is checked for each operation. See [Batches](../keys.md#batches).",
		Body:        jsonOf([]operation{}),
		Responses:   okResponse("one result per operation, in request order", jsonOf([]result{})),
		Errors:      readErrors,
		isLocal:     true, // each operation is checked separately
		serve:       (*API).doBatch,
	},
	{
		Name:        "watchKeys",
		Path:        "/-/watch",
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "stream changes as server-sent events",
		Description: "See [Watching](../watching.md).",
		Query: []Parameter{
			keyPrefix, namePrefix, keyParameter("key", "watch only this key"), keyName, withValues,
		},
		Header: []Parameter{{
			Name:        lastEventID.Name,
			Description: lastEventID.Description + "; `0` sends the current state first",
		}},
		Responses: okResponse("an endless stream of events with JSON data", eventsOf(event{})),
		Errors:    []string{"bad-key", "bad-header", "not-ready"},
		isLocal:   true,
		serve:     (*API).watchKeys,
	},
	{
		Name:        "listConflicts",
		Path:        ConflictsPath,
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "list keys with conflicting values",
		Description: "See [Conflicts](../keys.md#conflicts).",
		Query:       []Parameter{afterKey, pageLimit, readLevel, pretty},
		Responses:   okResponse("one page of keys", jsonOf(conflicts{}), "Snakes-Acks"),
		Errors:      readErrors,
		serve:       (*API).listConflicts,
	},
	{
		Name:    "getConflict",
		Path:    ConflictsPath + "/{key}",
		Methods: getMethods,
		Role:    token.Read,
		Summary: "read all conflicting values of a key",
		Query:   []Parameter{{Name: "etag", Description: "return only the value with this ETag, as the raw body"}},
		Responses: append(okResponse("all values", jsonOf(client.Values{}), "ETag", "Snakes-Acks"),
			okResponse("with `etag`, the selected value", anyBody)...),
		Errors: append([]string{"not-found"}, readErrors...),
		serve:  (*API).getConflict,
	},
	{
		Name:      "inspectKey",
		Path:      "/-/inspect/{key}",
		Methods:   getMethods,
		Role:      token.Read,
		Summary:   "show each member's copy of a key",
		Query:     []Parameter{pretty},
		Responses: okResponse("the copies, even if no member has the key", jsonOf(client.Inspection{})),
		Errors:    []string{"not-ready"},
		isLocal:   true,
		serve:     (*API).inspectKey,
	},
	{
		Name:        "getHotKeys",
		Path:        "/-/hot-keys",
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "list the busiest keys on this node",
		Description: "See [Finding the cause of load](../operations.md#finding-the-cause-of-load).",
		Query:       []Parameter{pretty},
		Responses:   okResponse("up to 100 keys, with the busiest first", jsonOf(client.HotKeys{})),
		isLocal:     true,
		serve:       (*API).getHotKeys,
	},
}

var clusterRoutes = []Route{
	{
		Name:    "getMembers",
		Path:    "/-/members",
		Methods: getMethods,
		Role:    token.Monitor,
		Summary: "list the cluster members",
		Query: []Parameter{
			enumParameter("format", "`text` returns a human-readable table", "text"),
			{
				Name: "address", Schema: schema{"type": "string"},
				Description: "returns the JSON view of the node with this advertised address, without its tokens",
			},
			pretty,
		},
		Errors: []string{"not-found"},
		Responses: append(okResponse("the cluster as this node sees it", jsonOf(client.Members{})),
			okResponse("with `format=text`, the table", textBody)...),
		isLocal: true,
		serve:   (*API).getMembers,
	},
	{
		Name:    "forgetMember",
		Path:    "/-/members/{member}",
		Methods: []string{http.MethodDelete},
		Role:    token.Admin,
		Summary: "remove a member that is permanently lost",
		Description: "Fails with 409 if the member is alive, or still `suspect` after ten seconds. " +
			"Without `force`, it also fails if no majority is live or the remaining members have not caught up. " +
			"See [Removing a node](../operations.md#removing-a-node).",
		Query:     []Parameter{flagParameter("force", "`1` removes the member without the agreement of a majority")},
		Responses: emptyResponse("the member was removed"),
		Errors:    []string{"not-found", "conflict", "not-ready"},
		serve:     (*API).forgetMember,

		isCancellable: true,
	},
	{
		Name:      "getDigest",
		Path:      "/-/digest",
		Methods:   getMethods,
		Role:      token.Monitor,
		Summary:   "get a digest for comparing the data of nodes",
		Responses: okResponse("a checksum of all keys and their versions", jsonOf(Digest{})),
		isLocal:   true,
		serve:     (*API).getDigest,
	},
}

var nodeRoutes = []Route{
	{
		Name:      "getIndex",
		Path:      "/",
		Methods:   getMethods,
		Summary:   "list the endpoints",
		Responses: indexResponses,
		serve:     (*API).getIndex,
	},
	{ // the default request of HAProxy's "option httpchk"
		Name:      "checkReady",
		Path:      "/",
		Methods:   []string{http.MethodOptions},
		Summary:   "same as GET /-/ready",
		Responses: readyResponses,
		serve:     (*API).getReady,
	},
	{
		Name:      "listRoutes",
		Path:      "/-/",
		Methods:   getMethods,
		Summary:   "list the endpoints",
		Responses: indexResponses,
		serve:     (*API).getIndex,
	},
	{
		Name:      "describeRoutes",
		Path:      "/-/openapi.json",
		Methods:   getMethods,
		Summary:   "describe the API as OpenAPI 3.1",
		Responses: okResponse("the OpenAPI document", jsonOf(schema{})),
		serve:     (*API).getOpenAPI,
	},
	{
		Name:      "getHealthy",
		Path:      "/-/healthy",
		Methods:   getMethods,
		Summary:   "liveness check: 200 while this node is running",
		Responses: okResponse("this node is running", textBody),
		serve:     (*API).getHealthy,
	},
	{
		Name:    "getReady",
		Path:    "/-/ready",
		Methods: getMethods,
		Summary: "readiness check: 200 if this node is ready, otherwise 503 with the reasons",
		Description: "A node is ready if it has joined and caught up, its disk is writable, " +
			"a GET and a PUT at the default level can succeed, " +
			"its clock agrees with the other members, and it is neither drained nor stopping. " +
			"After a reboot, it can also [wait for its warm-up](limits.md#warm-up-after-a-reboot). " +
			"If full disks block writes in the whole cluster, a node stays ready for reads and deletes. " +
			"Lines that start with `[!]` are warnings, for example about a nearly full disk.",
		Responses: readyResponses,
		serve:     (*API).getReady,
	},
	{
		Name:        "getMetrics",
		Path:        "/-/metrics",
		Methods:     getMethods,
		Role:        token.Monitor,
		Summary:     "get this node's Prometheus metrics",
		Description: "See [Metrics](../operations.md#metrics).",
		Responses:   okResponse("metrics", textBody),
		isLocal:     true,
		serve:       (*API).getMetrics,
	},
	{
		Name:    "getEvents",
		Path:    "/-/events",
		Methods: getMethods,
		Role:    token.Monitor,
		Summary: "stream this node's events as server-sent events",
		Description: "The stream starts with the last 500 events and continues with new events. " +
			"It can be resumed until the node restarts.",
		Query:     []Parameter{enumParameter("follow", "`0` closes the stream after the past events", "0", "1")},
		Header:    []Parameter{lastEventID},
		Responses: okResponse("a stream of events with JSON data", eventsOf(client.LogEvent{})),
		isLocal:   true,
		serve:     (*API).getEvents,
	},
	{
		Name:        "getLogLevel",
		Path:        "/-/log-level",
		Methods:     getMethods,
		Role:        token.Monitor,
		Summary:     "get this node's log level",
		Description: "See [Logs](../operations.md#logs).",
		Responses:   okResponse("the log level", textBody),
		isLocal:     true,
		serve:       (*API).getLogLevel,
	},
	{
		Name:      "setLogLevel",
		Path:      "/-/log-level",
		Methods:   []string{http.MethodPut},
		Role:      token.Admin,
		Summary:   "set the log level to the request body: trace, debug, info, warn or error",
		Body:      anyBody,
		Responses: emptyResponse("the level applies until the node restarts"),
		serve:     (*API).setLogLevel,
	},
}

var operatorRoutes = []Route{
	{
		Name:    "getBackup",
		Path:    "/-/backup",
		Methods: getMethods,
		Role:    token.Read,
		Summary: "download a backup of all keys",
		Description: "The backup contains values and tombstones. Writes continue while it runs. " +
			"The token must not have a scope. Without tokens, only local administrators can take a backup. " +
			"An unreadable key aborts the response, unless the request has `Prefer: handling=lenient`. " +
			"See [Backups](../backups.md).",
		Query: []Parameter{backupDatabase, backupPrefix, enumParameter("r",
			"`1` backs up this node alone, which needs no majority but may miss writes", "1", "one", "quorum")},
		Responses: okResponse("the backup; a truncated backup has no trailer", anyBody, "Snakes-Acks"),
		Errors:    append([]string{"conflict"}, readErrors...),
		serve:     (*API).getBackup,
	},
	{
		Name:        "restoreBackup",
		Path:        "/-/restore",
		Methods:     postMethod,
		Role:        token.Admin,
		Summary:     "restore the backup in the request body, keeping newer values",
		Description: "See [Backups](../backups.md).",
		Query: []Parameter{
			flagParameter("dry-run", "`1` counts the records without writing them"),
			flagParameter("as-new", "`1` writes the values with new versions, so that they replace newer values"),
			flagParameter("replace", "`1` allows deleting the current keys of the restored databases"),
			flagParameter("http-only", "`1` states that no Redis client needs the keys without a number"),
			enumParameter("tokens", "`1` also adds the backup's stored tokens, and `only` restores nothing else",
				"1", "only"),
			{
				Name:        "into",
				Description: "the number under which to restore the database that `db` selects; implies `as-new`",
				Schema:      schema{"type": "integer"},
			},
			backupDatabase,
			backupPrefix,
		},
		Body:      anyBody,
		Responses: okResponse("a summary of the restore", jsonOf(client.Restored{})),
		Errors: []string{
			"bad-backup", "conflict", "shared-keys", "unsupported", "quorum", "not-ready", "disk-full", "memory-full",
		},
		serve: (*API).restoreBackup,

		isCancellable: true,
	},
	{
		Name:    "drainNode",
		Path:    "/-/drain",
		Methods: postMethod,
		Role:    token.Admin,
		Summary: "drain this node, so that clients and members use other nodes",
		Description: "The node stays drained until it is undrained or restarted. " +
			"See [Draining a node](../operations.md#draining-a-node).",
		Responses: acceptedResponses,
		serve:     (*API).drainNode,
	},
	{
		Name:        "undrainNode",
		Path:        "/-/undrain",
		Methods:     postMethod,
		Role:        token.Admin,
		Summary:     "put a drained node back into service",
		Description: "Fails with 409 while this node is leaving the cluster.",
		Responses:   acceptedResponses,
		Errors:      []string{"conflict"},
		serve:       (*API).undrainNode,
	},
	{
		Name:    "leaveCluster",
		Path:    "/-/leave",
		Methods: postMethod,
		Role:    token.Admin,
		Summary: "permanently remove this node from the cluster and stop it",
		Description: "The node leaves once the other members have all its data. Fails with 409 for the last member. " +
			"See [Removing a node](../operations.md#removing-a-node).",
		Responses: acceptedResponses,
		Errors:    []string{"conflict", "quorum", "not-ready"},
		serve:     (*API).leaveCluster,
	},
	{
		Name:    "repairNode",
		Path:    "/-/repair",
		Methods: postMethod,
		Role:    token.Admin,
		Summary: "accept the loss of data that no live member has",
		Description: "Use it after [losing several disks](../emergencies.md#losing-several-disks), " +
			"or to clear the warning that writes [may be missing](../emergencies.md#disk-read-errors). " +
			"Fails with 409 if neither applies.",
		Query:     []Parameter{acceptedLoss},
		Responses: acceptedResponses,
		Errors:    []string{"conflict", "not-ready"},
		serve:     (*API).repairNode,
	},
}
