package api

import (
	"cmp"
	"net/http"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

const tokensPath = "/-/tokens"

// tokenAttributes are the parameters that correspond to the attributes in a token file.
var tokenAttributes = []Parameter{
	{Name: "name", Description: "the name of the application", Required: true},
	{Name: "db", Description: "restricts the token to this Redis database", Schema: schema{"type": "integer"}},
	keyParameter("prefix", "restricts the token to the keys with this prefix"),
	{Name: "max-size", Description: "a size limit, such as `2GiB`"},
	enumParameter("evict", "`true` or `volatile` makes the scope a cache", "true", "volatile", "false"),
	enumParameter("multi-key", "has no effect", "non-atomic", "reject"),
	enumParameter("bulk-delete", "`deny` forbids flushes and deleting by prefix", "deny", "allow"),
}

var tokenSelection = []Parameter{
	{Name: "name", Description: "the name of the token"},
	{Name: "id", Description: "the ID of the token, instead of its name or in addition to it"},
}

var tokenRoutes = []Route{
	{
		Name:      "listTokens",
		Path:      tokensPath,
		Methods:   getMethods,
		Role:      token.Admin,
		Summary:   "list the stored tokens",
		Query:     []Parameter{pretty},
		Responses: okResponse("the tokens, without their secrets", jsonOf(client.TokenList{})),
		Errors:    readErrors,
		serve:     (*API).listTokens,
	},
	{
		Name:        "createToken",
		Path:        tokensPath,
		Methods:     postMethod,
		Role:        token.Admin,
		Summary:     "generate a token for an application",
		Description: "See [Stored tokens](access.md#stored-tokens).",
		Query: append([]Parameter{
			enumParameter("role", "`monitor`, `read` or `write`, which is the default", "monitor", "read", "write"),
		}, tokenAttributes...),
		Responses: []Response{{
			Status:      http.StatusCreated,
			Description: "the token, which cannot be shown again",
			Body:        jsonOf(client.CreatedToken{}),
		}},
		Errors: []string{"conflict", "quorum", "not-ready", "disk-full", "memory-full"},
		serve:  (*API).createToken,
	},
	{
		Name:    "updateToken",
		Path:    tokensPath,
		Methods: []string{http.MethodPut},
		Role:    token.Admin,
		Summary: "change the size limit of stored tokens",
		Description: "Changes all write tokens with the same name and scope. " +
			"Fails with 409 if the name has several scopes, or if only a token file has it.",
		Query: append([]Parameter{
			{Name: "max-size", Description: "the new limit, such as `4GiB`, or `none`", Required: true},
			flagParameter("force", "`1` allows a limit below the current usage, and `none` for a cache"),
		}, tokenSelection...),
		Responses: okResponse("the changed tokens", jsonOf(client.UpdatedTokens{})),
		Errors:    []string{"not-found", "conflict", "needs-force", "quorum", "not-ready"},
		serve:     (*API).updateToken,
	},
	{
		Name:        "revokeToken",
		Path:        tokensPath,
		Methods:     []string{http.MethodDelete},
		Role:        token.Admin,
		Summary:     "revoke a stored token",
		Description: "Fails with 409 if several tokens match, or if only a token file has that name.",
		Query:       tokenSelection,
		Responses:   okResponse("the revoked token", jsonOf(client.RevokedToken{})),
		Errors:      []string{"not-found", "conflict", "quorum", "not-ready"},
		serve:       (*API).revokeToken,
	},
}

func (a *API) listTokens(w *web.Response, r *http.Request, _ arguments) error {
	tokens, err := a.Tokens.List(r.Context())
	if err != nil {
		return err
	}
	return w.SendJSON(http.StatusOK, client.TokenList{Tokens: tokens})
}

func (a *API) createToken(w *web.Response, r *http.Request, args arguments) error {
	if r.ContentLength != 0 { // ignoring it could create a token without the intended restrictions
		return errkind.Errorf(errkind.ErrBadParameter,
			"This request takes no body. Pass the attributes in the URL, as in %s?name=shop&db=1", tokensPath)
	}
	role, hasRole := args.lookup("role")
	if !hasRole {
		role = token.Write.String()
	}
	attributes := make(map[string]string)
	for _, p := range tokenAttributes {
		if text, present := args.lookup(p.Name); present {
			attributes[p.Name] = text
		}
	}
	created, err := a.Tokens.Create(r.Context(), role, attributes)
	if err != nil {
		return err
	}
	a.logTokenChange(w, "token created", created.StoredToken)
	w.Header().Set("Cache-Control", "no-store")
	return w.SendJSON(http.StatusCreated, created)
}

// selectedToken returns the values of tokenSelection.
func selectedToken(args arguments) (name, id string, _ error) {
	name, hasName := args.lookup("name")
	id, hasID := args.lookup("id")
	if !hasName && !hasID || hasName && !token.IsName(name) || hasID && !token.IsID(id) {
		return "", "", errkind.Errorf(errkind.ErrBadParameter,
			"Select the token with a valid name, with its id of eight hexadecimal digits, or with both.")
	}
	return name, id, nil
}

func (a *API) updateToken(w *web.Response, r *http.Request, args arguments) error {
	name, id, err := selectedToken(args)
	if err != nil {
		return err
	}
	change := client.TokenUpdate{MaxSize: args.get("max-size"), Force: args.hasAny("force")}
	updated, err := a.Tokens.Resize(r.Context(), name, id, change)
	if err != nil {
		return err
	}
	for _, t := range updated.Tokens {
		a.logTokenChange(w, "token updated", t, "max_size", cmp.Or(t.Attributes["max-size"], "none"))
	}
	return w.SendJSON(http.StatusOK, updated)
}

func (a *API) revokeToken(w *web.Response, r *http.Request, args arguments) error {
	name, id, err := selectedToken(args)
	if err != nil {
		return err
	}
	revoked, err := a.Tokens.Revoke(r.Context(), name, id)
	if err != nil {
		return err
	}
	a.logTokenChange(w, "token revoked", revoked.StoredToken)
	return w.SendJSON(http.StatusOK, revoked)
}

// logTokenChange records an event. The field "token" hides it from other applications.
func (a *API) logTokenChange(w *web.Response, message string, t client.StoredToken, details ...any) {
	w.Quiet = true // the request is slow while a node is down
	fields := []any{"token", t.Name, "id", t.ID, "role", t.Role, "by", w.Grant.Label()}
	a.EventLog.Info(message, append(fields, details...)...)
}
