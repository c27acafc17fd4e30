package main

import (
	"encoding/json"
	"maps"
	"path"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// checkDevConfig checks that "oneeffect dev" gets the entities and containers that a project deploys, with the same settings.
func checkDevConfig(t *testing.T, tree agree.Tree, resources []arm.Resource) {
	t.Helper()
	type entity struct {
		Name          string
		Properties    arm.Object
		Subscriptions []entity
	}
	var config struct {
		UserConfig struct {
			Namespaces [1]struct{ Queues, Topics []entity }
		}
		Cosmos struct {
			Databases [1]struct{ Containers []arm.Object }
		}
	}
	must(t, json.Unmarshal([]byte(tree["oneeffect-dev.json"]), &config))
	declared := map[string]arm.Object{}
	for _, queue := range config.UserConfig.Namespaces[0].Queues {
		declared["queues "+queue.Name] = queue.Properties
	}
	for _, topic := range config.UserConfig.Namespaces[0].Topics {
		declared["topics "+topic.Name] = topic.Properties
		for _, subscription := range topic.Subscriptions {
			declared["subscriptions "+topic.Name+"/"+subscription.Name] = subscription.Properties
		}
	}
	for _, container := range config.Cosmos.Databases[0].Containers {
		declared["containers "+container["id"].(string)] = container
	}

	deployed := map[string]arm.Object{}
	const unlimited = "P10675199DT2H48M5.4775807S"
	receiving := arm.Object{"DefaultMessageTimeToLive": unlimited, "RequiresSession": false}
	for kind, azureDefaults := range map[string]arm.Object{"queues": receiving, "subscriptions": receiving, "topics": {"DefaultMessageTimeToLive": unlimited}} {
		for _, r := range agree.OfType(resources, kind) {
			settings := maps.Clone(azureDefaults)
			for name, value := range r.Body["properties"].(arm.Object) {
				settings[strings.ToUpper(name[:1])+name[1:]] = value
			}
			// The file has the format of Microsoft's emulator, which lacks these settings. A topic from it keeps the order.
			delete(settings, "MaxSizeInMegabytes")
			if ordered := settings["SupportOrdering"]; ordered == true {
				delete(settings, "SupportOrdering")
			}
			_, name, _ := strings.Cut(r.Name, "/")
			deployed[kind+" "+strings.ReplaceAll(name, "~", "/")] = settings
		}
	}
	for _, r := range agree.OfType(resources, "containers") {
		if name := path.Base(r.Name); name != "claims" && name != "preflight" { // locally, oneeffect creates these two containers itself
			deployed["containers "+name] = r.Body["properties"].(arm.Object)["resource"].(arm.Object)
		}
	}
	if got, want := encode(t, declared), encode(t, deployed); got != want {
		t.Errorf("oneeffect-dev.json declares\n%sand the templates deploy\n%s", got, want)
	}
}
