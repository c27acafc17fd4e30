package evidence

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json/v2"
	"fmt"
	"sync"

	"oneeffect/internal/message"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

//go:embed record.schema.json
var schemaText []byte

// schema returns the JSON Schema of a record. It is embedded, so only a bug can make it invalid.
var schema = sync.OnceValue(func() *jsonschema.Schema {
	const location = "urn:oneeffect:" + Version
	c := jsonschema.NewCompiler()
	c.AssertFormat()
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(schemaText))
	if err := cmp.Or(err, c.AddResource(location, document)); err != nil {
		panic(err)
	}
	return c.MustCompile(location)
})

// checkSchema validates a line against the schema. The schema library accepts duplicate field names, so use
// readRecord for lines that come from a file.
func checkSchema(line []byte) error {
	instance, err := jsonschema.UnmarshalJSON(bytes.NewReader(line))
	if err != nil {
		return fmt.Errorf("read JSON: %w", err)
	}
	if err := schema().Validate(instance); err != nil {
		return fmt.Errorf("schema validation failed: %w", err)
	}
	return nil
}

// readRecord decodes a line with the strict rules of message.Decode, rejects unknown fields, and validates the line
// against the schema.
func readRecord(line []byte) (Record, error) {
	var r Record
	if err := message.Decode(line, &r, json.RejectUnknownMembers(true)); err != nil {
		return Record{}, err
	}
	return r, checkSchema(line)
}
