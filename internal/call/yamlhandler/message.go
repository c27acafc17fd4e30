package yamlhandler

import (
	"slices"

	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// noteMessageFields records which fields of the task's message e reads, such as .subject. A handler's input has only
// those that it names. Otherwise "json: ." would send ids and properties, which can differ between a task's messages.
func (p *parser) noteMessageFields(e *jq.Expr) {
	for _, name := range content.FieldNames {
		if !slices.Contains(p.messageFields, name) && e.Selects(name) {
			p.messageFields = append(p.messageFields, name)
		}
	}
}

// addMessage adds the fields of the task's message to in. A task of the orchestrator has no source.
func (d Request) addMessage(in input, source message.Source) {
	if source == nil || len(d.messageFields) == 0 {
		return
	}
	fields, _ := content.Fields(source.Original()) // a property that cannot be decoded is null
	for _, name := range d.messageFields {
		if value, ok := fields[name]; ok {
			in[name] = value
		}
	}
}
