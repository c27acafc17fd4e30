package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// watchedForStalls returns the Service Bus entities that have an alert for messages that wait unprocessed.
func watchedForStalls(t *testing.T, resources []arm.Resource) (entities []string) {
	for _, r := range agree.OfType(resources, "metricAlerts") {
		conditions := convert[struct {
			Criteria struct {
				AllOf []struct {
					MetricName, TimeAggregation, Operator string
					Threshold                             int
					Dimensions                            []struct {
						Name   string
						Values []string
					}
				}
			}
		}](t, r.Body["properties"]).Criteria.AllOf
		if conditions[0].MetricName != "ActiveMessages" {
			continue
		}
		entity := conditions[0].Dimensions[0].Values[0]
		want := fmt.Sprintf("[{ActiveMessages Minimum GreaterThan 0 [{EntityName [%s]}]}]", entity)
		if got := fmt.Sprint(conditions); got != want {
			t.Errorf("%s has the conditions %s, want %s", r.Name, got, want)
		}
		entities = append(entities, entity)
	}
	slices.Sort(entities)
	return entities
}

func TestAlerts_WatchEverySourceForStalls(t *testing.T) {
	expand := func(template string, parameters arm.Object) []arm.Resource {
		resources, _, err := arm.Expand(compiled(t)[template], parameters)
		must(t, err)
		return resources
	}
	project := func(source, namespace string) []arm.Resource {
		return expand("init-main", arm.Object{"name": "shop", "environmentName": "dev", "location": "westeurope", "source": source, "retryQueue": "retry", "serviceBusId": namespace})
	}
	onExisting, _ := workerOnly(t, arm.Object{"source": "eu~orders", "retryQueue": ""})
	for name, c := range map[string]struct {
		resources []arm.Resource
		want      string
	}{
		"full stack":             {fullStack(t, nil), "[inventory-retry reservations task-events tasks]"},
		"worker-only":            {onExisting, "[eu/orders eu~orders]"},
		"init on a queue":        {project("orders", ""), "[orders retry]"},
		"init on its own topic":  {project("shop/shipping", ""), "[retry shop]"},
		"init on a shared topic": {project("shop/shipping", existing+"Microsoft.ServiceBus/namespaces/theirs"), "[retry]"},
	} {
		if got := fmt.Sprint(watchedForStalls(t, c.resources)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if problems := agree.Undocumented(c.resources); len(problems) > 0 {
			t.Errorf("%s: %v", name, problems)
		}
	}
}

func TestAlerts_FireBeforeAQueueIsFull(t *testing.T) {
	deploy := everyTemplate(t)
	for template, resources := range deploy(map[string]string{}) {
		megabytes := int64(4096)
		if template == "worker-only" {
			megabytes = 800
		}
		expect(t, app(t, resources, "queue size"), `"metricName":"Size"`, `retry"`, fmt.Sprintf(`"threshold":%d,`, megabytes<<20))
		for _, queue := range agree.OfType(resources, "queues") {
			if queue.Type != "existing/queues" {
				expect(t, encode(t, queue), `"maxSizeInMegabytes":5120`)
			}
		}
	}
	for _, resources := range deploy(map[string]string{"ONEEFFECT_SIZE_ALERT_MB": "1"}) {
		expect(t, app(t, resources, "queue size"), `"threshold":1048576,`)
	}
}

func TestAlerts_IgnoreOtherTeams(t *testing.T) {
	for retryQueue, want := range map[string][]string{"retry": {`"enabled":true`, `"values":["retry"]`}, "": {`"enabled":false`, `"dimensions":[]`}} {
		resources, _ := workerOnly(t, arm.Object{"source": "shop/shipping", "retryQueue": retryQueue, "databaseName": "ours"})
		expect(t, app(t, resources, "dead letters"), want...)
		expect(t, app(t, resources, "store throttles"), `{"name":"DatabaseName","operator":"Include","values":["ours"]}`)
	}
	expect(t, app(t, standaloneOn(t, "shop/shipping")(nil)["init"], "dead letters"), `"values":["shop","retry"]`)
	expect(t, app(t, fullStack(t, nil), "store throttles"), `"values":["oneeffect"]`)
}

// everyTemplate returns a function that computes the resources of each entry template from azd settings.
func everyTemplate(t *testing.T) func(settings map[string]string) map[string][]arm.Resource {
	standalone := standaloneOn(t, "orders")
	return func(settings map[string]string) map[string][]arm.Resource {
		all := standalone(settings)
		all["full stack"] = fullStack(t, settings)
		settings["ONEEFFECT_TARGET"] = "aks"
		all["AKS"] = fullStack(t, settings)
		return all
	}
}

func TestMonitoring_Settings(t *testing.T) {
	deploy := everyTemplate(t)
	kinds := map[string]string{
		"metricAlerts": "alerts", "scheduledQueryRules": "alerts", "actionGroups": "alerts", "workbooks": "alerts",
		"diagnosticSettings": "diagnostics", "dataCollectionRules": "diagnostics", "dataCollectionRuleAssociations": "diagnostics",
	}
	settings := func(omit string) map[string]string {
		return map[string]string{"ONEEFFECT_OMIT_MONITORING": omit, "ONEEFFECT_ALERT_EMAIL": "a@example.com", "ONEEFFECT_USUAL_BACKLOG": "250"}
	}
	names := func(resources []arm.Resource, omit string) (kept []string) {
		for _, r := range resources {
			if kind := kinds[strings.TrimPrefix(r.Type, "Microsoft.Insights/")]; kind == "" || omit != kind && omit != "all" {
				kept = append(kept, r.Type+" "+r.Name)
			}
		}
		slices.Sort(kept)
		return kept
	}
	complete := deploy(settings("none"))
	for _, resources := range complete {
		expect(t, encode(t, agree.OfType(resources, "metricAlerts")), `"threshold":250`)
	}
	for _, omit := range []string{"alerts", "diagnostics", "all"} {
		for template, resources := range deploy(settings(omit)) {
			if got, want := names(resources, "none"), names(complete[template], omit); !slices.Equal(got, want) || len(got) == len(complete[template]) {
				t.Errorf("%s without %s deploys %q, want %q", template, omit, got, want)
			}
		}
	}
}
