package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/redfleet/redfleet/internal/fleet"
)

type object = map[string]any

// describe generates the OpenAPI description from the commands and their output types.
func describe(version string, commands []Command) ([]byte, error) {
	d := &describer{schemas: object{}}
	events := func(id, summary, description string, data any) object {
		return d.operation(id, summary, description, object{typeEvents: object{"schema": d.schema(data)}})
	}
	paths := object{
		"/v1/self":   object{"get": d.operation("self", "Show the caller's identity and permissions", "", d.content(Self{}))},
		"/v1/stream": object{"get": events("stream", "Stream the fleet's state and its changes", "Server-sent events named picture. The schema describes their data.", Snapshot{})},
		"/v1/events/stream": object{"get": events("events-stream", "Stream events", "Server-sent events named event. Send Last-Event-ID to "+
			"resume after an event.", fleet.Event{})},
		answersPath + "{id}": object{"post": with(with(d.operation("answer", "Answer a prompt from a streamed command", "", d.content(struct{}{})),
			"parameters", []object{{"name": "id", "in": "path", "required": true, "schema": object{"type": "string"}}}),
			"requestBody", object{"required": true, "content": d.content(Answer{})})},
	}
	for _, cmd := range commands {
		paths[cmd.Path()] = object{strings.ToLower(cmd.Method()): d.command(cmd)}
	}
	doc, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{"title": "redfleet", "version": version, "description": "Runs redfleet commands with the caller's Consul token. " +
			"Later versions may add fields."},
		"paths": paths, "security": []object{{"token": []string{}}, {"proof": []string{}}, {}},
		"components": object{"schemas": d.schemas, "securitySchemes": object{
			"token": object{"type": "http", "scheme": "bearer", "description": "A Consul token."},
			"proof": object{"type": "apiKey", "in": "header", "name": ProofHeader,
				"description": "The output of redfleet key proof. Admin commands need it if Consul allows anonymous changes."},
		}},
	}, "", "  ")
	return doc, errors.Join(d.err, err)
}

func with(o object, key string, value any) object {
	o[key] = value
	return o
}

// describer gathers the schemas that operations refer to.
type describer struct {
	schemas object
	err     error
}

func (d *describer) operation(id, summary, description string, content object) object {
	return object{"operationId": id, "summary": summary, "description": description, "responses": object{
		"200":     object{"description": "Done.", "content": content},
		"default": object{"description": "The error and a suggested action.", "content": d.content(Problem{})},
	}}
}

func (d *describer) command(cmd Command) object {
	if cmd.TextByDefault { // generated clients rely on the schema of the default response
		cmd.Documents = nil
		cmd.Description += "\n\nWith output=json, the response is the command's JSON document instead of text."
	}
	content := d.content(cmd.Documents...)
	content[typeLines] = object{"schema": d.schema(Line{})}
	needs := fmt.Sprintf("Needs the role %s in the fleet", cmd.Needs)
	if cmd.OfGroup {
		needs += " or in the target group"
	}
	op := d.operation(strings.ReplaceAll(cmd.Name, " ", "-"), cmd.Summary, needs+".\n\n"+cmd.Description, content)
	query, fields, required := []object{}, object{}, []string{}
	for _, p := range cmd.Params {
		schema := object{"type": p.Type}
		if p.List {
			schema = object{"type": "array", "items": schema}
		}
		query = append(query, object{"name": p.Name, "in": "query", "required": p.Required, "schema": schema})
		fields[p.Name] = with(schema, "description", p.Help)
		if p.Required {
			required = append(required, p.Name)
		}
	}
	if cmd.Method() == http.MethodGet {
		return with(op, "parameters", query)
	}
	fields["files"] = object{"type": "object", "additionalProperties": object{"type": "string"}, "description": "the contents of each file that the request or its spec " +
		"refers to, keyed by file name"}
	return with(op, "requestBody", object{"content": object{typeJSON: object{"schema": object{"type": "object", "properties": fields, "required": required, "additionalProperties": false}}}})
}

// content describes a JSON body with the type of any of documents, or Text if there are none.
func (d *describer) content(documents ...any) object {
	schema := d.schema(Text{})
	if len(documents) == 1 {
		schema = d.schema(documents[0])
	} else if len(documents) > 1 {
		var each []object
		for _, doc := range documents {
			each = append(each, d.schema(doc))
		}
		schema = object{"anyOf": each}
	}
	return object{typeJSON: object{"schema": schema}}
}

func (d *describer) schema(doc any) object {
	t, text := reflect.TypeOf(doc), &jsonschema.Schema{Type: "string"}
	if t.Name() == "" {
		return object{"type": "object"}
	}
	s, err := jsonschema.ForType(t, &jsonschema.ForOptions{TypeSchemas: map[reflect.Type]*jsonschema.Schema{
		reflect.TypeFor[fleet.Addr](): text, reflect.TypeFor[fleet.Duration](): text, reflect.TypeFor[fleet.Slots](): text, reflect.TypeFor[json.RawMessage](): {},
		reflect.TypeFor[fleet.Period](): text, reflect.TypeFor[fleet.Rate](): text,
	}})
	name := t.String()
	d.schemas[name], d.err = allowExtraFields(s), errors.Join(d.err, err)
	return object{"$ref": "#/components/schemas/" + name}
}

// allowExtraFields allows additional properties in s, since later releases may add fields.
func allowExtraFields(s *jsonschema.Schema) *jsonschema.Schema {
	if s == nil {
		return nil
	}
	if s.AdditionalProperties != nil && s.AdditionalProperties.Not != nil {
		s.AdditionalProperties = nil
	}
	allowExtraFields(s.AdditionalProperties)
	allowExtraFields(s.Items)
	for _, field := range s.Properties {
		allowExtraFields(field)
	}
	return s
}
