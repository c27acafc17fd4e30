package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// busChanges lists the queues and topics that are created, and the scopes of the worker's sender roles.
func busChanges(resources []arm.Resource) (changes []string) {
	for _, r := range resources {
		if kind, ok := strings.CutPrefix(r.Type, "Microsoft.ServiceBus/namespaces/"); ok {
			_, name, _ := strings.Cut(r.Name, "/")
			changes = append(changes, "create "+kind+"/"+name)
		} else if grants := agree.Grants([]arm.Resource{r}); len(grants) == 1 && strings.HasPrefix(grants[0], "worker: send ") {
			changes = append(changes, "send "+strings.SplitN(fmt.Sprint(r.Body["scope"]), "/", 4)[3])
		}
	}
	return slices.Sorted(slices.Values(changes))
}

func TestSendTo_AddsEachRoleAndEntityOnce(t *testing.T) {
	project := func(changes arm.Object) arm.Object {
		parameters := arm.Object{"name": "shop", "environmentName": "trial", "location": "here", "source": "Sales/shipping", "retryQueue": "retry"}
		maps.Copy(parameters, changes)
		return parameters
	}
	roles, entities := []string{"send queues/invoices", "send topics/eu~events"}, []string{"create queues/invoices", "create topics/eu~events"}
	for name, test := range map[string]struct {
		template   string
		parameters arm.Object
		own        []any // destinations that the template already uses
		added      []string
	}{
		"worker-only":                 {"worker-only", guideParameters(t), []any{"Orders"}, nil},
		"init":                        {"init-main", project(nil), []any{"topics/sales", "retry"}, append(entities, "send topics/sales")},
		"init, existing destinations": {"init-main", project(arm.Object{"createDestinations": false}), nil, nil},
		"init, existing namespace":    {"init-main", project(arm.Object{"serviceBusId": existing + "Microsoft.ServiceBus/namespaces/sb"}), nil, nil},
		"full stack": {
			"main", arm.Object{"environmentName": "trial", "location": "here"},
			[]any{"tasks", "topics/task-events", "topics/reservations"}, append(entities, "send topics/reservations"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			before, _, err := arm.Expand(compiled(t)[test.template], test.parameters)
			must(t, err)
			test.parameters["sendTo"] = append(test.own, "invoices", "queues/Invoices", "topics/eu~events")
			after, _, err := arm.Expand(compiled(t)[test.template], test.parameters)
			must(t, err)
			want := slices.Concat(busChanges(before), roles, test.added)
			if slices.Sort(want); !slices.Equal(busChanges(after), want) {
				t.Errorf("got %q, want %q", busChanges(after), want)
			}
		})
	}
}

func TestSendTo_ReachesTheWorker(t *testing.T) {
	const variable, names = "ONEEFFECT_WORKER_SEND_TO", "invoices,eu~events"
	sendTo := []any{"invoices", "topics/eu~events"}
	alone, _ := workerOnly(t, arm.Object{"sendTo": sendTo})
	tree, err := agree.Read("../..")
	must(t, err)
	tree, err = tree.With("infra/main.parameters.json", "sendTo", "[]", encode(t, sendTo))
	must(t, err)
	stack, err := agree.Up(tree, compiled(t), newEnvironment(nil))
	must(t, err)
	for name, d := range map[string]deployment{
		"worker-only": containerApps(t, alone), "full stack": containerApps(t, stack), "chart": onChart(t, arm.Object{"sendTo": sendTo}),
	} {
		if got := d.containers["worker"].variables[variable]; got != names {
			t.Errorf("%s: %s is %q, want %q", name, variable, got, names)
		}
	}

	// Without destinations, the templates must not set the variable, because a worker of release 0.3.0 rejects it.
	alone, outputs := workerOnly(t, nil)
	expect(t, encode(t, alone)+encode(t, outputs)+encode(t, fullStack(t, nil)), "!"+variable, "!sendTo")
}

func TestSendTo_RejectsInvalidDestinations(t *testing.T) {
	parameters := guideParameters(t)
	for _, destination := range []string{"", "topics/", "sales/shipping", "topics/eu/events"} {
		parameters["sendTo"] = []any{destination}
		_, _, err := arm.Expand(compiled(t)["worker-only"], parameters)
		expect(t, fmt.Sprint(err), destination+": write QUEUE or topics/TOPIC")
	}
}
