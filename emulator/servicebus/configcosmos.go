package servicebus

import "encoding/json/v2"

// databases reads the Cosmos section of the configuration file.
func (w *walk) databases(section node) map[string][]string {
	w.exceeds(section, "is not part of the official emulator's format")
	databases := map[string][]string{}
	w.members(section, members{"Databases": func(n node) {
		for _, n := range w.list(n, 0) {
			var name string
			var containers []string
			w.members(n, members{
				"Name":       func(n node) { name = w.text(n) },
				"Containers": func(n node) { containers = w.containers(n) },
			}, "Name")
			if _, taken := databases[name]; taken {
				w.mistake(n, "the name %q is already used", name)
			}
			databases[name] = containers
		}
	}}, "Databases")
	return databases
}

// containers returns the JSON of each definition. It checks the field names; the Cosmos DB emulator checks the values.
func (w *walk) containers(list node) (definitions []string) {
	taken := map[string]bool{}
	id := func(n node) {
		name := w.text(n)
		if taken[name] {
			w.mistake(n, "the id %q is already used", name)
		}
		taken[name] = true
	}
	accept := func(node) {}
	seconds := func(n node) {
		if _, isText := n.value.(string); isText {
			w.mistake(n, "must be a number, is %s", kind(n.value))
		}
	}
	fields := members{"id": id, "partitionKey": accept, "defaultTtl": seconds, "indexingPolicy": accept, "uniqueKeyPolicy": accept}
	for _, n := range w.list(list, 0) {
		w.members(n, fields, "id", "partitionKey")
		definition, err := json.Marshal(n.value, json.Deterministic(true))
		if err != nil {
			w.mistake(n, "%w", err)
		}
		definitions = append(definitions, string(definition))
	}
	return definitions
}
