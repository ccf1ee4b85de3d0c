package api

import (
	"net/http"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

const (
	// HistoryPath, a slash and a key form the path of that key's revisions.
	HistoryPath  = "/-/history"
	prefixesPath = "/-/history-prefixes"
)

var historyErrors = append([]string{"not-covered"}, readErrors...)

const timeFormats = "such as `2026-01-31T14:30Z`, or `10m` for ten minutes ago"

var historyRoutes = []Route{
	{
		Name:        "getHistory",
		Path:        HistoryPath + "/{key}",
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "list the revisions of a key, or read an earlier value",
		Description: "See [History](history.md).",
		Query: []Parameter{
			{Name: "at", Description: "return the value at this time as the raw body, " + timeFormats},
			{Name: "etag", Description: "return the value of the revision with this ETag as the raw body"},
			pretty,
		},
		Responses: append(okResponse("the revisions", jsonOf(client.KeyHistory{})),
			okResponse("with `at` or `etag`, the selected value", anyBody, "ETag")...),
		Errors: append([]string{"not-found"}, historyErrors...),
		serve:  (*API).getHistory,
	},
	{
		Name:        "eraseHistory",
		Path:        HistoryPath + "/{key}",
		Methods:     []string{http.MethodDelete},
		Role:        token.Admin,
		Summary:     "remove the earlier and conflicting values of a key",
		Description: "The current value and older backups remain.",
		Responses:   okResponse("the numbers of removed values", jsonOf(client.HistoryErased{})),
		Errors:      readErrors,
		serve:       (*API).eraseHistory,
	},
	{
		Name:        "listRevisions",
		Path:        HistoryPath,
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "list the revisions under a prefix",
		Description: "A page ends with the key whose revisions reach `limit`.",
		Query:       []Parameter{keyPrefix, namePrefix, afterKey, pageLimit, pretty},
		Responses:   okResponse("one page of revisions", jsonOf(client.RevisionPage{})),
		Errors:      historyErrors,
		serve:       (*API).listRevisions,
	},
	{
		Name:        "listPastStates",
		Path:        "/-/history-states",
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "compare keys with their state at an earlier time",
		Description: "Lists the existing keys first, and then the deleted ones. See [Coverage](history.md#coverage).",
		Query: []Parameter{
			{Name: "at", Description: "the time, " + timeFormats, Required: true},
			keyParameter("key", "only this key, instead of a prefix"),
			keyPrefix, namePrefix, afterKey, pageLimit, pretty,
		},
		Responses: okResponse("one page of states", jsonOf(client.PastStates{})),
		Errors:    historyErrors,
		serve:     (*API).listPastStates,
	},
	{
		Name:      "listHistoryPrefixes",
		Path:      prefixesPath,
		Methods:   getMethods,
		Role:      token.Admin,
		Summary:   "list the prefixes with history",
		Query:     []Parameter{pretty},
		Responses: okResponse("the prefixes and their limits", jsonOf(client.HistoryPrefixList{})),
		Errors:    readErrors,
		serve:     (*API).listHistoryPrefixes,
	},
	{
		Name:        "enableHistory",
		Path:        prefixesPath,
		Methods:     []string{http.MethodPut},
		Role:        token.Admin,
		Summary:     "turn history on for a prefix, or change its limits",
		Description: "An omitted limit keeps its current value.",
		Query: []Parameter{
			keyPrefix, namePrefix,
			{
				Name:        "revisions",
				Description: "the number of revisions per key, initially 20",
				Schema:      schema{"type": "integer", "minimum": 1, "maximum": client.MaxRevisions},
			},
			{Name: "max-age", Description: "how long a revision is kept after it was replaced, initially `30d`"},
		},
		Responses: okResponse("the prefix and its limits", jsonOf(client.HistoryEnabled{})),
		Errors:    append([]string{"conflict"}, readErrors...),
		serve:     (*API).enableHistory,
	},
	{
		Name:        "disableHistory",
		Path:        prefixesPath,
		Methods:     []string{http.MethodDelete},
		Role:        token.Admin,
		Summary:     "turn history off for a prefix, and delete its revisions",
		Description: "Repeat the request while the response has `more`. Otherwise the members delete the rest.",
		Query:       []Parameter{keyPrefix, namePrefix},
		Responses:   okResponse("the number of deleted revisions", jsonOf(client.HistoryDisabled{})),
		Errors:      append([]string{"not-found"}, readErrors...),
		serve:       (*API).disableHistory,
	},
}
