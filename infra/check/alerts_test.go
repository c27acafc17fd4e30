package main

import (
	"fmt"
	"slices"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// watchedForStalls returns the Service Bus entities that have an alert for messages that wait unprocessed. It also
// checks that each such alert covers exactly one entity, because Azure requires all conditions of one alert rule to
// select the same single value of a dimension.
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
		want := fmt.Sprintf("[{ActiveMessages Minimum GreaterThan 0 [{EntityName [%[1]s]}]} {CompleteMessage Total LessThan 1 [{EntityName [%[1]s]}]}]", entity)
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
	}
}
