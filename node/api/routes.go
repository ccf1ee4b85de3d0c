package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// routes describes all requests that clients can send. The router, the guard, the index and the
// OpenAPI document are made of it. The first routes are for keys, because clients send those
// requests most. It never changes after init, which makes it of the tables below: handlers look for
// other routes in it, so Go does not let the tables be its initial value.
//
// To add a route:
//
//   - describe it in one of the tables, with the role that it needs;
//   - write its handler, a method of API. It gets the key and the parameters as arguments;
//     parameters that are not under Query have been refused;
//   - add a request for it to the test of the document in test/programs;
//   - write the tables of the reference: go test ./node/api -run Reference -update;
//   - say there, in node/docs/api.md, what new fields of JSON mean
var routes []Route

func init() {
	addRoutes("Keys", keyRoutes, withKeyParameter(keyRoutes), stateRoutes, manyKeysRoutes)
	addRoutes("The cluster", clusterRoutes)
	addRoutes("The node", nodeRoutes)
	addRoutes("Operating", operatorRoutes)
}

func addRoutes(section string, tables ...[]Route) {
	for _, r := range slices.Concat(tables...) {
		r.Section = section
		routes = append(routes, r)
	}
}

// valuePath is the path of a value if its key is a parameter.
const valuePath = "/-/value"

// withKeyParameter returns the same routes with the key as a parameter. In OpenAPI, a variable in a
// path has no slash (3.1.0, Path Templating), while keys may have some.
func withKeyParameter(routes []Route) []Route {
	key := keyParameter("key", "the key, which may have slashes")
	key.Required = true // as in the first release, by which clients were generated; beside a name it may be empty
	routes = slices.Clone(routes)
	for i := range routes {
		r := &routes[i]
		r.Name = strings.Replace(r.Name, "Key", "Value", 1)
		r.Path, r.Query = valuePath, append([]Parameter{key, keyName}, r.Query...)
	}
	return routes
}

// Methods, parameters, headers and errors that several routes have.
var (
	getMethods = []string{http.MethodGet, http.MethodHead}
	postMethod = []string{http.MethodPost}

	readLevel    = levelParameter("r", "how many members have to answer")
	writeLevel   = levelParameter("w", "how many members have to store it")
	seenWrites   = Parameter{Name: "seen", parse: parseSeen, Description: "the ETag of a write that the answer must not be older than, or up to 100 with commas between them"}
	keyPrefix    = keyParameter("prefix", "how the keys begin")
	namePrefix   = Parameter{Name: "name-prefix", Description: "in place of `prefix`: how their [names](names.md#names) begin"}
	keyName      = Parameter{Name: "name", Description: "in place of `key`, which is left out or empty then: the [name](names.md#names) of the key, which is never taken for escaped"}
	afterKey     = keyParameter("after", "the `next` of the page before")
	withValues   = flagParameter("values", "`1`: with the values")
	pageLimit    = Parameter{Name: "limit", Description: "how many keys a page has at most", Schema: schema{"type": "integer", "minimum": 1, "maximum": replication.MaxSpan, "default": defaultLimit}}
	acceptedLoss = Parameter{Name: "accept-loss", Description: "`1`: that is lost", Schema: schema{"type": "string", "enum": []string{"1"}}, Required: true}

	ifMatch     = Parameter{Name: "If-Match", Description: "do it only if the value has this ETag"}
	ifNoneMatch = Parameter{Name: "If-None-Match", Description: "do it only if the value does not have this ETag; `*`: only if there is none"}
	lastEventID = Parameter{Name: "Last-Event-ID", Description: "the id of the last event that the client has, to go on after it"}

	versionHeaders = []string{"ETag", "Last-Modified", "Expires", "Snakes-Acks"}
	readErrors     = []string{"quorum", "not-ready"}
	writeErrors    = []string{"quorum", "not-ready", "disk-full", "precondition-failed"}
)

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

// keyParameter returns a parameter that is a key, or the beginning of some.
func keyParameter(name, description string) Parameter {
	return Parameter{Name: name, Description: description, Schema: schema{"type": "string", "maxLength": replication.MaxKeyBytes}}
}

// Bodies and answers that several routes have.
var (
	anyBody  = &Content{Type: anyType}
	textBody = &Content{Type: "text/plain"}

	indexAnswers = []Answer{
		{Status: http.StatusOK, Description: "the list", Body: textBody},
		{Status: http.StatusSeeOther, Description: "a browser is sent to the page", Header: []string{"Location"}},
	}
	readyAnswers = []Answer{
		{Status: http.StatusOK, Description: "this node is ready", Body: textBody},
		{Status: http.StatusServiceUnavailable, Description: "what is missing", Body: textBody},
	}
	begunAnswers = []Answer{{Status: http.StatusAccepted, Description: "the node has begun", Body: jsonOf(client.Begun{})}}
)

func jsonOf(v any) *Content      { return &Content{Type: "application/json", Value: v} }
func eventsOf(data any) *Content { return &Content{Type: eventStream, Value: data} }
func emptyAnswer(description string) []Answer {
	return []Answer{{Status: http.StatusNoContent, Description: description}}
}

// okAnswer returns the only answer of a route, with status 200.
func okAnswer(description string, body *Content, header ...string) []Answer {
	return []Answer{{Status: http.StatusOK, Description: description, Header: header, Body: body}}
}

var keyRoutes = []Route{
	{
		Name: "getKey", Path: web.KeyPath, Methods: getMethods, Role: token.Read, Summary: "the value",
		Query: []Parameter{readLevel, seenWrites},
		Header: []Parameter{
			{Name: "If-Match", Description: "answer 412 if the value has another ETag"},
			{Name: "If-None-Match", Description: "answer 304 if the value has this ETag"},
		},
		Answers: []Answer{
			{Status: http.StatusOK, Description: "the value as it was stored", Header: append([]string{"Content-Location"}, versionHeaders...), Body: anyBody},
			{Status: http.StatusNotModified, Description: "the client has it", Header: versionHeaders},
		},
		Errors: append([]string{"not-found", "precondition-failed"}, readErrors...), serve: (*API).getKey,
	},
	{
		Name: "putKey", Path: web.KeyPath, Methods: []string{http.MethodPut}, Role: token.Write, Summary: "store the body as the value",
		Query: []Parameter{
			writeLevel,
			{Name: "ttl", Description: "after how long the value expires, such as `90s`, `30m` or `7d`; `keep`: when the one before would have. Without a body the value becomes empty, unless there is `value=keep`"},
			enumParameter("value", "`keep`: without a body, the value stays and gets the `ttl`", keep),
			{Name: "ID", Description: "of the [lock](locks.md#opentofu-and-terraform) that LOCK has taken: answer 423 if there is another one, or none"},
		},
		Header: []Parameter{ifMatch, ifNoneMatch, {Name: "Content-Type", Description: "is kept with the value"}}, Body: anyBody,
		Answers: []Answer{{Status: http.StatusCreated, Description: "it is stored", Header: append([]string{"Location"}, versionHeaders...)}},
		Errors:  append([]string{"not-found", "unsupported"}, writeErrors...), serve: (*API).putKey,
	},
	{
		Name: "addToKey", Path: web.KeyPath, Methods: postMethod, Role: token.Write, Summary: "add to the number that the value is",
		Description: "A key without a value counts as 0. See [Counters](conditions.md#counters).",
		Query: []Parameter{
			{Name: "add", Description: "how much, such as `1` or `-5`", Schema: schema{"type": "integer", "format": "int64"}, Required: true},
			{Name: "ttl", Description: "after how long the value expires, such as `90s`, `30m` or `7d`, unless it expires already"},
			writeLevel,
		},
		Answers: okAnswer("the sum", textBody, "Expires", "Snakes-Acks", "Snakes-Seen"),
		Errors:  []string{"method-not-allowed", "conflict", "unsupported", "quorum", "not-ready", "disk-full"}, serve: (*API).addToKey,
	},
	{
		Name: "deleteKey", Path: web.KeyPath, Methods: []string{http.MethodDelete}, Role: token.Write, Summary: "delete the key",
		Query: []Parameter{writeLevel}, Header: []Parameter{ifMatch, ifNoneMatch},
		Answers: []Answer{{Status: http.StatusNoContent, Description: "there is no value, or none any more", Header: []string{"ETag", "Last-Modified", "Snakes-Acks"}}},
		Errors:  append([]string{"unsupported"}, writeErrors...), serve: (*API).deleteKey,
	},
}

// The methods by which OpenTofu and Terraform lock their state. OpenAPI 3.1 has no others than those
// of RFC 9110, so the document leaves them out.
const (
	methodLock   = "LOCK"
	methodUnlock = "UNLOCK"
)

var stateRoutes = []Route{
	{
		Name: "lockState", Path: web.KeyPath, Methods: []string{methodLock}, Role: token.Write, Summary: "lock the state of OpenTofu or Terraform",
		Description: "See [OpenTofu and Terraform](locks.md#opentofu-and-terraform).",
		Body:        textBody,
		Answers: []Answer{
			{Status: http.StatusOK, Description: "it is locked", Body: textBody},
			{Status: http.StatusLocked, Description: "another client has locked it: the JSON of that", Body: textBody},
		},
		Errors: []string{"quorum", "not-ready", "disk-full"}, serve: (*API).lockState,
	},
	{
		Name: "unlockState", Path: web.KeyPath, Methods: []string{methodUnlock}, Role: token.Write, Summary: "unlock it; without a body, whatever client has locked it",
		Body: textBody,
		Answers: []Answer{
			{Status: http.StatusOK, Description: "it is not locked"},
			{Status: http.StatusLocked, Description: "another client has locked it: the JSON of that", Body: textBody},
		},
		Errors: []string{"quorum", "not-ready", "disk-full", "precondition-failed"}, serve: (*API).unlockState,
	},
}

var manyKeysRoutes = []Route{
	{
		Name: "listKeys", Path: "/-/keys", Methods: getMethods, Role: token.Read, Summary: "the keys in order, 100 at a time",
		Query: []Parameter{
			keyPrefix, namePrefix, afterKey, pageLimit, readLevel, seenWrites, withValues,
			{Name: "delimiter", Description: "such as `/`: one level of a tree, with the folders below"},
		},
		Answers: okAnswer("a page", jsonOf(KeyPage{}), "Snakes-Acks"), Errors: append([]string{"precondition-failed"}, readErrors...),
		serve: (*API).listKeys,
	},
	{
		Name: "deleteKeys", Path: "/-/keys", Methods: []string{http.MethodDelete}, Role: token.Write, Summary: "delete all keys that begin alike",
		Description: "See [Deleting by prefix](lists.md#deleting-by-prefix).",
		Query: []Parameter{
			keyPrefix, namePrefix, flagParameter("all", "`1`: in place of `prefix`, for all keys that there are"),
			{Name: "limit", Description: "how many keys to delete at most", Schema: schema{"type": "integer", "minimum": 1}},
			{Name: "marker", Description: "the one of the answer before, to go on"},
		},
		Answers: okAnswer("how many were deleted, and a marker if some are left", jsonOf(client.PrefixDeleted{}), "Snakes-Acks"),
		Errors:  append([]string{"bad-key"}, writeErrors...), serve: (*API).deletePrefix,
	},
	{
		Name: "doBatch", Path: "/-/batch", Methods: postMethod, Role: token.Read,
		Summary:     `many puts, gets and deletes: [{"put":"KEY","value":"TEXT"}]`,
		Description: "Each operation needs a role of its own. See [Batches](batches.md).",
		Body:        jsonOf([]operation{}),
		Answers:     okAnswer("what came of each, in their order", jsonOf([]result{})), Errors: readErrors, serve: (*API).doBatch,
	},
	{
		Name: "watchKeys", Path: "/-/watch", Methods: getMethods, Role: token.Read, Summary: "what changes, as server-sent events",
		Description: "See [Watching](watching.md).",
		Query:       []Parameter{keyPrefix, namePrefix, keyParameter("key", "the one key to watch"), keyName, withValues},
		Header:      []Parameter{{Name: lastEventID.Name, Description: lastEventID.Description + "; `0`: what there is comes first"}},
		Answers:     okAnswer("events without end, whose data are JSON", eventsOf(event{})), Errors: []string{"bad-key", "bad-header", "not-ready"},
		serve: (*API).watchKeys,
	},
	{
		Name: "listConflicts", Path: ConflictsPath, Methods: getMethods, Role: token.Read, Summary: "the keys with conflicting values",
		Description: "See [Conflicts](conflicts.md).",
		Query:       []Parameter{afterKey, pageLimit, readLevel},
		Answers:     okAnswer("a page", jsonOf(conflicts{}), "Snakes-Acks"), Errors: readErrors, serve: (*API).listConflicts,
	},
	{
		Name: "getConflict", Path: ConflictsPath + "/{key}", Methods: getMethods, Role: token.Read, Summary: "all values of the key, to be read and merged",
		Query:   []Parameter{{Name: "etag", Description: "of the one value to get, as it is"}},
		Answers: append(okAnswer("all values", jsonOf(client.Values{}), "ETag", "Snakes-Acks"), okAnswer("with `etag`: that value", anyBody)...),
		Errors:  append([]string{"not-found"}, readErrors...), serve: (*API).getConflict,
	},
	{
		Name: "inspectKey", Path: "/-/inspect/{key}", Methods: getMethods, Role: token.Read, Summary: "what each member has for the key",
		Answers: okAnswer("also if no member has it", jsonOf(client.Inspection{})), Errors: []string{"not-ready"}, serve: (*API).inspectKey,
	},
}

var clusterRoutes = []Route{
	{
		Name: "getMembers", Path: "/-/members", Methods: getMethods, Role: token.Read, Summary: "the members of the cluster",
		Query:   []Parameter{enumParameter("format", "`text`: a table for people", "text")},
		Answers: append(okAnswer("the cluster as this node sees it", jsonOf(client.Members{})), okAnswer("with `format`: the table", textBody)...),
		serve:   (*API).getMembers,
	},
	{
		Name: "forgetMember", Path: "/-/members/{member}", Methods: []string{http.MethodDelete}, Role: token.Admin,
		Summary: "forget a member that will not come back",
		Description: "409 if it is or may be alive; also without a live majority, and while those that would stay are behind, unless with `force`. " +
			"See [Removing a node](operations.md#removing-a-node).",
		Query:   []Parameter{flagParameter("force", "`1`: without asking a majority")},
		Answers: emptyAnswer("it is no member any more"), Errors: []string{"not-found", "conflict", "not-ready"}, serve: (*API).forgetMember,
	},
	{
		Name: "getDigest", Path: "/-/digest", Methods: getMethods, Role: token.Read, Summary: "the same on all nodes that have the same keys",
		Answers: okAnswer("a sum of all keys and their versions", jsonOf(Digest{})), serve: (*API).getDigest,
	},
}

var nodeRoutes = []Route{
	{
		Name: "getIndex", Path: "/", Methods: getMethods, Summary: "the requests that there are",
		Answers: indexAnswers, serve: (*API).getIndex,
	},
	{ // HAProxy sends this by default to check a server by HTTP: its manual, option httpchk
		Name: "checkReady", Path: "/", Methods: []string{http.MethodOptions}, Summary: "the same as GET /-/ready",
		Answers: readyAnswers, serve: (*API).getReady,
	},
	{
		Name: "listRoutes", Path: "/-/", Methods: getMethods, Summary: "the requests that there are",
		Answers: indexAnswers, serve: (*API).getIndex,
	},
	{
		Name: "describeRoutes", Path: "/-/openapi.json", Methods: getMethods, Summary: "the same for programs, as OpenAPI 3.1",
		Answers: okAnswer("the description", jsonOf(schema{})), serve: (*API).getOpenAPI,
	},
	{
		Name: "getHealthy", Path: "/-/healthy", Methods: getMethods, Summary: "200 while this node serves",
		Answers: okAnswer("it does", textBody), serve: (*API).getHealthy,
	},
	{
		Name: "getReady", Path: "/-/ready", Methods: getMethods, Summary: "200 while this node can do its work, else why not",
		Description: "A node is ready that has joined and caught up, can write to its disk, could do a PUT without `w`, agrees with the others about the time, " +
			"and is neither drained nor stopping. A line with `[!]` is a remark, such as that the disk is nearly full.",
		Answers: readyAnswers, serve: (*API).getReady,
	},
	{
		Name: "getMetrics", Path: "/-/metrics", Methods: getMethods, Role: token.Read, Summary: "how this node is doing, for Prometheus",
		Description: "See [Metrics](monitoring.md#metrics).",
		Answers:     okAnswer("metrics", textBody), serve: (*API).getMetrics,
	},
	{
		Name: "getEvents", Path: "/-/events", Methods: getMethods, Role: token.Read, Summary: "what happened to this node, as server-sent events",
		Description: "First the last 500 things, then what happens. To go on after an event works as long as the process is the same.",
		Query:       []Parameter{enumParameter("follow", "`0`: end after what has happened", "0", "1")}, Header: []Parameter{lastEventID},
		Answers: okAnswer("events whose data are JSON", eventsOf(client.Happening{})), serve: (*API).getEvents,
	},
	{
		Name: "getLogLevel", Path: "/-/log-level", Methods: getMethods, Role: token.Read, Summary: "how much this node logs",
		Description: "See [Logs](monitoring.md#logs).",
		Answers:     okAnswer("the level", textBody), serve: (*API).getLogLevel,
	},
	{
		Name: "setLogLevel", Path: "/-/log-level", Methods: []string{http.MethodPut}, Role: token.Admin,
		Summary: "log at the level in the body: trace, debug, info, warn or error",
		Body:    anyBody,
		Answers: emptyAnswer("it does, until it is restarted"), serve: (*API).setLogLevel,
	},
}

var operatorRoutes = []Route{
	{
		Name: "getBackup", Path: "/-/backup", Methods: getMethods, Role: token.Admin,
		Summary:     "a backup of all keys",
		Description: "It has values and deletions, and writes go on meanwhile. See [Backups](backups.md).",
		Answers:     okAnswer("a backup; one that was cut off has no trailer", anyBody, "Snakes-Acks"), Errors: readErrors, serve: (*API).getBackup,
	},
	{
		Name: "restoreBackup", Path: "/-/restore", Methods: postMethod, Role: token.Admin, Summary: "restore the backup in the body; what is newer stays",
		Description: "See [Backups](backups.md).",
		Query:       []Parameter{flagParameter("dry-run", "`1`: only count"), flagParameter("as-new", "`1`: write the values anew, so that they replace newer ones")},
		Body:        anyBody,
		Answers:     okAnswer("what was done", jsonOf(client.Restored{})),
		Errors:      []string{"bad-backup", "unsupported", "quorum", "not-ready", "disk-full"}, serve: (*API).restoreBackup,
	},
	{
		Name: "drainNode", Path: "/-/drain", Methods: postMethod, Role: token.Admin, Summary: "have clients and members choose others than this node",
		Description: "Undrain or a restart ends that. See [Draining a node](operations.md#draining-a-node).",
		Answers:     begunAnswers, serve: (*API).drainNode,
	},
	{
		Name: "undrainNode", Path: "/-/undrain", Methods: postMethod, Role: token.Admin, Summary: "have them choose this node again",
		Description: "409 while this node leaves the cluster.",
		Answers:     begunAnswers, Errors: []string{"conflict"}, serve: (*API).undrainNode,
	},
	{
		Name: "leaveCluster", Path: "/-/leave", Methods: postMethod, Role: token.Admin, Summary: "have this node leave the cluster for good, and end",
		Description: "It does so once the others have all that it has. 409 for the last member. See [Removing a node](operations.md#removing-a-node).",
		Answers:     begunAnswers, Errors: []string{"conflict", "quorum", "not-ready"}, serve: (*API).leaveCluster,
	},
	{
		Name: "repairNode", Path: "/-/repair", Methods: postMethod, Role: token.Admin, Summary: "have this node go on without what no live member has",
		Description: "See [Losing several disks](emergencies.md#losing-several-disks). Or it says no more that writes " +
			"[may be missing](emergencies.md#disk-read-errors). 409 if there is neither.",
		Query:   []Parameter{acceptedLoss},
		Answers: begunAnswers, Errors: []string{"conflict", "not-ready"}, serve: (*API).repairNode,
	},
}
