package api

import (
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

// getOpenAPI responds with the OpenAPI document.
func (a *API) getOpenAPI(w *web.Response, _ *http.Request, _ arguments) error {
	return w.Send(http.StatusOK, "application/json", openAPIDocument())
}

// openAPIDocument returns the OpenAPI document (https://spec.openapis.org/oas/v3.1.0). It is the
// same on all nodes of a release.
var openAPIDocument = sync.OnceValue(func() []byte {
	all := make(schemas)
	paths := make(schema)
	errors := make(schema)
	problem := all.schemaOf(reflect.TypeFor[wire.Problem]())
	for _, p := range problems {
		errors[strconv.Itoa(p.Status)] = schema{
			"description": describeStatus(p.Status),
			"content":     schema{"application/problem+json": schema{"schema": problem}},
		}
	}
	for i := range routes {
		r := &routes[i]
		if r.Methods[0] == methodLock || r.Methods[0] == methodUnlock {
			continue
		}
		if paths[r.Path] == nil {
			paths[r.Path] = make(schema)
		}
		for _, method := range r.Methods {
			operation := r.toOperation(all)
			if method == http.MethodHead {
				operation["operationId"] = "head" + strings.ToUpper(r.Name[:1]) + r.Name[1:]
				operation["summary"] = "The same headers as for GET, without a body"
			}
			paths[r.Path].(schema)[strings.ToLower(method)] = operation
		}
	}
	return wire.EncodeLine(schema{
		"openapi": "3.1.0",
		"info": schema{
			"title": "snakes", "version": "1", "summary": "A replicated key-value store",
			"description": "Every member of a cluster serves the same API.",
		},
		"servers": []schema{{"url": "/", "description": "The node that served this document"}},
		"paths":   paths,
		"components": schema{
			"schemas": all, "responses": errors,
			"securitySchemes": schema{
				"token": schema{
					"type":        "http",
					"scheme":      "bearer",
					"description": "Required if the nodes are started with a token file.",
				},
			},
		},
	})
})

// toOperation returns the route as an Operation Object.
func (r *Route) toOperation(all schemas) schema {
	o := schema{
		"operationId": r.Name,
		"summary":     stripLinks(r.Summary),
		"tags":        []string{r.Section},
		"responses":   r.responses(all),
	}
	if more := stripLinks(r.Description); more != "" {
		o["description"] = more
	}
	if r.Role > token.None { // the empty requirement is for nodes without tokens
		o["security"] = []schema{{}, {"token": []string{r.Role.String()}}}
	}
	if r.Body != nil {
		o["requestBody"] = schema{"required": true, "content": all.mediaTypes(r.Body)}
	}
	var parameters []schema
	if before, variable := r.splitPath(); variable {
		name, _, _ := strings.Cut(r.Path[len(before)+1:], "}")
		parameters = append(parameters, schema{
			"name":     name,
			"in":       "path",
			"required": true,
			"schema":   schema{"type": "string"},
		})
	}
	for _, p := range r.Query {
		parameters = append(parameters, p.toObject("query"))
	}
	for _, p := range r.Header {
		if p.Name != "Content-Type" { // described by the request body; see Parameter Object
			parameters = append(parameters, p.toObject("header"))
		}
	}
	if parameters != nil {
		o["parameters"] = parameters
	}
	return o
}

// toObject returns the parameter as a Parameter Object. in is "query" or "header".
func (p *Parameter) toObject(in string) schema {
	valueSchema := p.Schema
	if valueSchema == nil {
		valueSchema = schema{"type": "string"}
	}
	return schema{
		"name":        p.Name,
		"in":          in,
		"description": stripLinks(p.Description),
		"required":    p.Required,
		"schema":      valueSchema,
	}
}

// responses returns the Response Objects of the route, including its errors, indexed by status.
func (r *Route) responses(all schemas) schema {
	responses := make(schema)
	for _, p := range r.problems() {
		status := strconv.Itoa(p.Status)
		responses[status] = schema{"$ref": "#/components/responses/" + status}
	}
	for _, a := range r.Responses {
		status := strconv.Itoa(a.Status)
		response, exists := responses[status].(schema)
		if isProblem := response["$ref"] != nil; !exists || isProblem {
			response = schema{"description": stripLinks(a.Description)}
			responses[status] = response
			if isProblem && a.Body.Value != nil {
				response["content"] = all.mediaTypes(&Content{Type: "application/problem+json", Value: wire.Problem{}})
			}
		}
		if len(a.Header) > 0 {
			described := make(schema)
			for _, name := range a.Header {
				described[name] = schema{
					"description": stripLinks(meanings[headerTable+"."+name]),
					"schema":      schema{"type": "string"},
				}
			}
			response["headers"] = described
		}
		if a.Body != nil {
			content, _ := response["content"].(mediaTypes)
			if content == nil {
				content = make(mediaTypes)
				response["content"] = content
			}
			maps.Copy(content, all.mediaTypes(a.Body))
		}
	}
	return responses
}

// mediaTypes holds the Media Type Objects of a body, indexed by media type.
type mediaTypes schema

// MarshalJSON implements json.Marshaler. It writes anyType last, because some generators use the
// first type. For example, @hey-api/openapi-ts would otherwise send every body as JSON.
func (m mediaTypes) MarshalJSON() ([]byte, error) {
	rest := maps.Clone(m)
	delete(rest, anyType)
	first, err := json.Marshal(schema(rest))
	if len(rest) == len(m) || err != nil {
		return first, err
	}
	last, err := json.Marshal(schema{anyType: m[anyType]})
	joined := append(first[:len(first)-1], ',') // anyType is never the only type
	return append(joined, last[1:]...), err
}

// mediaTypes returns the Media Type Objects of a body.
func (all schemas) mediaTypes(c *Content) mediaTypes {
	switch {
	case c.Type == eventStream: // OpenAPI cannot describe events before version 3.2
		all.schemaOf(reflect.TypeOf(c.Value))
		return mediaTypes{c.Type: schema{}}
	case c.Value != nil:
		return mediaTypes{c.Type: schema{"schema": all.schemaOf(reflect.TypeOf(c.Value))}}
	case c.Type == anyType: // generators ignore */* alone
		return mediaTypes{c.Type: schema{}, binaryType: schema{"schema": schema{"type": "string", "format": "binary"}}}
	}
	return mediaTypes{c.Type: schema{"schema": schema{"type": "string"}}}
}

// commonErrors are the error codes that every route can return. authorizationErrors are those of
// routes that require a role.
var (
	commonErrors        = []string{"bad-parameter", "misdirected", "internal", "overloaded"}
	authorizationErrors = []string{"unauthorized", "forbidden", "not-ready"}
)

// problems returns all errors that the route can return, in the order of the API reference.
func (r *Route) problems() []problem {
	codes := slices.Concat(commonErrors, r.ownErrors())
	if r.Role > token.None {
		codes = append(codes, authorizationErrors...)
	}
	if r.Role == token.Admin {
		codes = append(codes, "wrong-node")
	}
	return slices.DeleteFunc(slices.Clone(problems), func(p problem) bool { return !slices.Contains(codes, p.Code) })
}

// ownErrors returns the error codes that are specific to the route.
func (r *Route) ownErrors() []string {
	codes := slices.Clone(r.Errors)
	if strings.HasSuffix(r.Path, "{key}") || r.hasKeyParameter() {
		codes = append(codes, "bad-key")
	}
	if r.Body != nil {
		codes = append(codes, "bad-header", "timeout", "length-required", "too-large")
	}
	return codes
}

// describeStatus lists the error codes of a status with their descriptions.
func describeStatus(status int) string {
	var all []string
	for _, p := range problems {
		if p.Status == status {
			all = append(all, p.Code+": "+stripLinks(p.Description))
		}
	}
	return strings.Join(all, "\n")
}

var (
	links      = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	references = regexp.MustCompile(` ?See ` + links.String() + `\.`)
)

// stripLinks removes the Markdown links from text, because they would be broken in the OpenAPI
// document.
func stripLinks(text string) string {
	return strings.TrimSpace(links.ReplaceAllString(references.ReplaceAllString(text, ""), "$1"))
}
