package main

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// withParameters sets empty parameters of a project's main.bicep, from pairs of name and value.
func withParameters(t *testing.T, tree agree.Tree, pairs ...string) agree.Tree {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		var err error
		tree, err = tree.With("infra/main.parameters.json", `"`+pair[0]+`"`, `""`, `"`+pair[1]+`"`)
		must(t, err)
	}
	return tree
}

func TestProject_ReadsASecondSource(t *testing.T) {
	_, plain := initProject(t, "-topic=shop/eu", "-subscription=a", "-format=cloudevents")
	reads := func(name string) []string {
		return []string{"worker: receive " + name, "scaler: own " + name, "deployer: own " + name}
	}
	settings := map[string]string{"ONEEFFECT_DATABASE": "shop-trial", "ONEEFFECT_MIN_REPLICAS": "0"}
	tree := withParameters(t, plain, "secondSource", "shop~eu/b", "secondRetryQueue", "later")
	grants := slices.Concat(reads("shop~eu/a"), reads("shop~eu/b"), reads("later"), []string{"worker: send later"})
	resources, _ := upProject(t, tree, settings)
	checkEntitiesAndGrants(t, resources, []string{"later", "shop~eu", "shop~eu/a", "shop~eu/b"}, grants)
	expect(t, app(t, resources, "ca-worker"), `SECOND_TOPIC","value":"shop/eu"`, `SECOND_SUBSCRIPTION","value":"b"`, `SECOND_RETRY_QUEUE","value":"later"`,
		"!SECOND_QUEUE", `"subscriptionName":"a"`, `"subscriptionName":"b"`, `"queueName":"later"`)

	settings["ONEEFFECT_SERVICEBUS_ID"], settings["ONEEFFECT_CREATE_RETRY_QUEUE"] = theirs("servicebus"), "true"
	resources, _ = upProject(t, tree, settings)
	checkEntitiesAndGrants(t, resources, []string{"later"}, grants)
	expect(t, encode(t, agree.OfType(resources, "metricAlerts")), "work waits in later", "!shop~eu")

	_, onQueue := initProject(t)
	resources, _ = upProject(t, withParameters(t, onQueue, "secondSource", "shop/b"), settings)
	expect(t, encode(t, resources), `"type":"cron"`, "ago(70m)")

	for want, pairs := range map[string][]string{"twice": {"secondSource", "Customers"}, "without secondSource": {"secondRetryQueue", "later"}} {
		_, err := agree.Up(withParameters(t, onQueue, pairs...), projectTemplates(t), newEnvironment(nil))
		expect(t, fmt.Sprint(err), want)
	}
}

// Azure would reject a role of sendTo if it were assigned again under another name.
func TestProject_OptionsKeepEveryResourceAndRole(t *testing.T) {
	_, tree := initProject(t)
	tree, err := tree.With("infra/main.parameters.json", "sendTo", "[]", `["refunds", "topics/done"]`)
	must(t, err)
	before, _ := upProject(t, tree, nil)
	after, _ := upProject(t, withParameters(t, tree, "secondSource", "refunds", "eventsTopic", "Done"), map[string]string{"ONEEFFECT_CONSOLE": "true"})
	kept := byID(after)
	for id := range byID(before) {
		if _, found := kept[id]; !found {
			t.Errorf("%s is no longer deployed", id)
		}
	}
	if grants := agree.Grants(after); len(kept) != len(after) || len(slices.Compact(slices.Clone(grants))) != len(grants) {
		t.Errorf("a resource or role is deployed twice: %q", grants)
	}
	expect(t, app(t, after, "ca-worker"), `SECOND_QUEUE","value":"refunds"`, `"queueName":"refunds"`, "!SECOND_TOPIC")
	expect(t, encode(t, after), "work waits in refunds", `"values":["customers","refunds"]`)
}

func TestEventsTopic_SetsTheFlagAndTheRole(t *testing.T) {
	_, tree := initProject(t)
	project, _ := upProject(t, withParameters(t, tree, "eventsTopic", "shop~done"), nil)
	expect(t, encode(t, agree.OfType(project, "topics")), "shop~done")
	only, _ := workerOnly(t, arm.Object{"eventsTopic": "shop/done"})
	for _, d := range []deployment{containerApps(t, project), containerApps(t, only), onChart(t, arm.Object{"eventsTopic": "shop~done"})} {
		expect(t, encode(t, agree.Grants(d.resources)), "worker: send shop~done")
		expect(t, d.containers["worker"].variables["ONEEFFECT_WORKER_EVENTS_TOPIC"], "shop/done")
	}
}

func TestForget_SetsTheFlagOnlyIfItIsGiven(t *testing.T) {
	for want, parameters := range map[string]arm.Object{`"ONEEFFECT_WORKER_FORGET":"2160h"`: {"forget": "2160h"}, "!FORGET": {}} {
		only, _ := workerOnly(t, parameters)
		for _, d := range []deployment{containerApps(t, only), onChart(t, parameters)} {
			expect(t, encode(t, d.containers["worker"].variables), want)
		}
	}
}

func TestProject_ServesHTTP(t *testing.T) {
	_, plain := initProject(t)
	onPort := func(port string) agree.Tree {
		tree, err := plain.With("infra/worker.parameters.json", "httpPort", "0", port)
		must(t, err)
		return tree
	}
	resources, _ := upProject(t, onPort("3000"), map[string]string{"ONEEFFECT_LANDING_ZONE": "true"})
	expect(t, app(t, resources, "ca-worker"), `"external":true,"targetPort":3000`, `"PORT","value":"3000"`, `"/readyz","port":8086`, "concurrentRequests")
	if reasons := agree.Denied(resources); len(reasons) > 0 {
		t.Error(reasons)
	}
	resources, _ = upProject(t, onPort("3000"), map[string]string{"ONEEFFECT_STOP": "workers"})
	expect(t, app(t, resources, "ca-worker"), `"ingress":null`)
	_, err := agree.Up(onPort("8086"), projectTemplates(t), newEnvironment(nil))
	expect(t, fmt.Sprint(err), "httpPort is 8086")
}

func TestChart_ServesHTTPAndReadsASecondSource(t *testing.T) {
	d := onChart(t, arm.Object{"httpPort": 3000.0, "secondSource": "shop~eu/b", "secondRetryQueue": "later"})
	worker := d.containers["worker"]
	expect(t, worker.host+" "+worker.port, "shipping-http:80 3000")
	expect(t, encode(t, worker.variables), `"PORT":"3000"`, `"SECOND_RETRY_QUEUE":"later","SECOND_SUBSCRIPTION":"b","SECOND_TOPIC":"shop/eu"`, "!SECOND_QUEUE")
	expect(t, encode(t, agree.Grants(d.resources)), "scaler: own shop~eu/b", "worker: send later")

	// Without their settings, these two variables are the user's.
	rendered, err := (&report{root: "../.."}).renderChart(t.Context(), chartBase, "--set", chartExamples[3],
		"--set", "httpPort=0,eventsTopic=,scaling.minReplicas=0", "--set-string", "variables.PORT=1,variables.ONEEFFECT_WORKER_EVENTS_TOPIC=own")
	must(t, err)
	expect(t, string(regexp.MustCompile(`(?s)triggers:.*`).Find(rendered)), "queueName: orders", "topicName: shop/eu", "queueName: later", "type: cron")
}
