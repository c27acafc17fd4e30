package agree

import (
	"strconv"
	"strings"
)

const containersFile = "infra/containers.json"

// containers checks that every database in use has the containers that the code requires.
func (w *world) containers() error {
	created := map[string]any{}
	for _, r := range OfType(w.resources, "containers") {
		created[childName(r)] = at(r.Body, "properties", "resource")
	}
	databases := map[string]bool{}
	for _, t := range w.targets {
		for _, name := range Processes {
			database, _ := w.setting(t.processes[name], "cosmos-database")
			databases[database] = true
		}
	}
	for database := range databases {
		for _, c := range w.code.Facts.Containers {
			resource := created[database+"/"+c.ID]
			if resource == nil {
				w.problem(containersFile, "container %s/%s is not created", database, c.ID)
				continue
			}
			paths := func(list string) string {
				var all []string
				for _, p := range items(resource, "indexingPolicy", list) {
					all = append(all, text(p, "path"))
				}
				return strings.Join(all, " ")
			}
			for what, is := range map[string][2]string{
				"id":                   {text(resource, "id"), c.ID},
				"partitionKey.paths":   {text(resource, "partitionKey", "paths"), "[" + c.Key + "]"},
				"partitionKey.kind":    {text(resource, "partitionKey", "kind"), "Hash"},
				"partitionKey.version": {text(resource, "partitionKey", "version"), "2"},
				"defaultTtl":           {text(resource, "defaultTtl"), strconv.Itoa(c.TTL)},
				"indexingMode":         {text(resource, "indexingPolicy", "indexingMode"), "consistent"},
				"includedPaths":        {paths("includedPaths"), strings.Join(c.Indexed, " ")},
				"excludedPaths":        {paths("excludedPaths"), "/*"},
			} {
				w.same(containersFile, what+" of "+c.ID, is[0], "internal/azure/cosmos", is[1])
			}
		}
	}
	return nil
}

// accounts checks the Cosmos DB account settings that claims rely on, and that account keys are disabled.
func (w *world) accounts() error {
	for _, r := range OfType(w.resources, "databaseAccounts") {
		p := at(r.Body, "properties")
		w.same(storeFile, "defaultConsistencyLevel", text(p, "consistencyPolicy", "defaultConsistencyLevel"), "internal/wiring/constraints (H28)", "Session")
		w.same(storeFile, "enableMultipleWriteLocations", text(p, "enableMultipleWriteLocations"), "internal/wiring/constraints (H28)", "false")
		w.same(storeFile, "disableLocalAuth", text(p, "disableLocalAuth"), "the requirements", "true")
	}
	for _, r := range OfType(w.resources, "namespaces") {
		w.same(busFile, "disableLocalAuth", text(r.Body, "properties", "disableLocalAuth"), "the requirements", "true")
	}
	return nil
}
