package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

// schema is a JSON schema, or another object of an OpenAPI document.
type schema map[string]any

// schemas holds the schemas of Go structs by type name. Other schemas refer to them with $ref.
type schemas map[string]schema

// schemaOf returns the schema of t's JSON encoding. It panics for kinds that the API does not use.
func (all schemas) schemaOf(t reflect.Type) schema {
	switch t {
	case reflect.TypeFor[time.Time]():
		return schema{"type": "string", "format": "date-time"}
	case reflect.TypeFor[json.RawMessage](): // the error in the result of a batch
		return all.schemaOf(reflect.TypeFor[wire.Problem]())
	case reflect.TypeFor[[]byte]():
		return schema{"type": "string", "contentEncoding": "base64"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return all.schemaOf(t.Elem())
	case reflect.String:
		return schema{"type": "string"}
	case reflect.Bool:
		return schema{"type": "boolean"}
	case reflect.Int:
		return schema{"type": "integer"}
	case reflect.Int64, reflect.Uint64:
		return schema{"type": "integer", "format": "int64"} // generators default to 32 bits
	case reflect.Float64:
		return schema{"type": "number"}
	case reflect.Interface:
		return schema{}
	case reflect.Slice:
		return schema{"type": "array", "items": all.schemaOf(t.Elem())}
	case reflect.Map:
		return schema{"type": "object", "additionalProperties": all.schemaOf(t.Elem())}
	case reflect.Struct:
		name := schemaName(t)
		if _, known := all[name]; !known {
			all[name] = nil // the type may contain itself
			all[name] = all.structSchema(t)
		}
		return schema{"$ref": "#/components/schemas/" + name}
	}
	panic("no schema for " + t.String())
}

// structSchema returns the schema of a struct. It allows additional properties, because later
// releases may add fields.
func (all schemas) structSchema(t reflect.Type) schema {
	properties := make(schema)
	required := []string{}
	for _, f := range fieldsOf(t) {
		property := all.schemaOf(f.Type)
		if meaning := describeField(schemaName(t), f.Name); meaning != "" {
			property["description"] = stripLinks(meaning)
		}
		properties[f.Name] = property
		if !f.Optional {
			required = append(required, f.Name)
		}
	}
	return schema{"type": "object", "properties": properties, "required": required}
}

// releasedSchemaNames keeps the schema names of Go types that have been renamed, because generated
// clients derive their own type names from the OpenAPI document.
var releasedSchemaNames = map[reflect.Type]string{
	reflect.TypeFor[client.Accepted]():      "Begun",
	reflect.TypeFor[client.ConflictValue](): "Existing",
	reflect.TypeFor[client.LinkProblem]():   "Trouble",
	reflect.TypeFor[client.LogEvent]():      "Happening",
}

// schemaName returns the name of a type in the document and the reference.
func schemaName(t reflect.Type) string {
	if name, found := releasedSchemaNames[t]; found {
		return name
	}
	return strings.ToUpper(t.Name()[:1]) + t.Name()[1:]
}

// field is a field of a JSON object.
type field struct {
	Name     string
	Type     reflect.Type
	Optional bool
}

// fieldsOf returns the JSON fields of a struct, in the order of their encoding.
func fieldsOf(t reflect.Type) (all []field) {
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		pointer := f.Type.Kind() == reflect.Pointer
		switch {
		case f.Anonymous && pointer: // the fields are omitted if the pointer is nil
			for _, inner := range fieldsOf(f.Type.Elem()) {
				inner.Optional = true
				all = append(all, inner)
			}
		case f.Anonymous:
			all = append(all, fieldsOf(f.Type)...)
		case f.IsExported() && name != "-":
			all = append(all, field{name, f.Type, pointer || strings.Contains(options, "omit")})
		}
	}
	return all
}
