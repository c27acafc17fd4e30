package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestChart_RejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"cpu=-1":                            "cpu",
		"identity.serviceAccount=Bad_Name":  "serviceAccount",
		"imagePullSecrets[0].name=Bad_Name": "imagePullSecrets",
		"qeue=a":                            "qeue",
		"scaling.minReplica=1":              "minReplica",
		"format=xml":                        "format",
		"queue=":                            "queue",
		"topic=shop,subscription=shipping":  "queue",
		"queue=,topic=shop":                 "subscription",
		"format=task,retryQueue=retry":      "retryQueue",
		"format=task,forget=2160h":          "forget",
		"forget=90d":                        "forget",
		"retryQueue=Orders":                 "retryQueue is the source",
		"handlers=[]":                       "key",
		"handlers=[],key=.a,typeFrom=none":  "type",
		"scaling.clientId=":                 "clientId",
		"scaling.minReplicas=41":            "exceeds scaling.maxReplicas",
		"scaling.minReplicas=-1":            "minReplicas",
		"scaling.minReplicas=0,format=task": "only a standalone worker",
		"console.enabled=true":              "oidcIssuer",
		"console.replicas=2":                "replicas",
		"httpPort=8086":                     "httpPort is 8086",
		"httpPort=80,scaling.minReplicas=0": "starts no pod",
		"secondSource=Orders":               "twice",
		"secondSource=a/subscriptions/b":    "secondSource",
		"secondRetryQueue=later":            "without secondSource",
		"stop=true":                         "stop",
		"args=-slots":                       "args",
		"podLabels.a b=c":                   "a b",
		"podAnnotations.a.b=c":              "podAnnotations",
		"keyVault.secrets.A=a":              "keyVault",
		"variables.ONEEFFECT_WORKER_GRACE=": "the chart sets ONEEFFECT_WORKER_GRACE",

		"variables.A=a,secretVariables.A.name=a,secretVariables.A.key=a": "A is set twice",
		`podLabels.app\.kubernetes\.io/name=a`:                           "remove it from podLabels",
		"podAnnotations.checksum/settings=a":                             "remove it from podAnnotations",
		"scaling.minReplicas=0,scaling.keda=false":                       "with KEDA",
		"telemetry.connectionString=a,telemetry.endpoint=http://b":       "endpoint",
	} {
		_, err := (&report{root: "../.."}).renderChart(t.Context(), chartBase+"queue: orders\nformat: json", "--set", values)
		expect(t, values+": "+fmt.Sprint(err), "!<nil>")
		expect(t, fmt.Sprint(err), want)
	}
}

func TestChart_AddsResourceAttributes(t *testing.T) {
	rendered, err := (&report{root: "../.."}).renderChart(t.Context(), chartBase+"queue: orders\nformat: json",
		"--set", "telemetry.endpoint=http://b,variables.OTEL_RESOURCE_ATTRIBUTES=team=shop")
	must(t, err)
	expect(t, string(rendered), `"team=shop,service.namespace=oneeffect"`)
}

func TestChart_ScalesAndStops(t *testing.T) {
	r := &report{root: "../.."}
	fixed, err := r.renderChart(t.Context(), chartBase, "--set", chartExamples[0])
	must(t, err)
	expect(t, string(fixed), "replicas: 2", "!keda.sh", `GRACE", value: "300s"`, "terminationGracePeriodSeconds: 305")
	scaled, err := r.renderChart(t.Context(), chartBase, "--set", chartExamples[1])
	must(t, err)
	expect(t, string(scaled), "!replicas:", "topicName: shop", "subscriptionName: shipping", "queueName: retry", `namespace: "sb-example"`,
		`identityId: "00000000-0000-0000-0000-000000000002"`, `client-id: "00000000-0000-0000-0000-000000000001"`,
		`"azure.workload.identity/use":"true"`, "WorkloadIdentityCredential", "terminationGracePeriodSeconds: 120", "460MiB")
}

func TestChart_AddsPodMetadataAndArguments(t *testing.T) {
	const values = chartBase + `queue: orders
format: json
telemetry: {connectionString: a}
podLabels: {cost-centre: 12345678}
podAnnotations: {prometheus.io/scrape: true}
args: [-slots, 4, "a: b"]`
	r := &report{root: "../.."}
	rendered, err := r.renderChart(t.Context(), values)
	must(t, err)
	for _, part := range []string{`"cost-centre":"12345678"`, `"prometheus.io/scrape":"true"`, "cost-centre", "checksum/settings"} {
		if n := strings.Count(string(rendered), part); n != 2 {
			t.Errorf("%s occurs %d times, want once in each pod and in no selector", part, n)
		}
	}
	expect(t, strings.Join(strings.Fields(string(rendered)), " "), `args: - "-slots" - "4" - "a: b" env:`)

	// The chart must also render without these settings, which may be missing after helm upgrade --reuse-values.
	rendered, err = r.renderChart(t.Context(), chartBase, "--set", "queue=orders,format=json,podLabels=null,podAnnotations=null,args=null,sendTo=null,console=null,httpPort=null,forget=null,eventsTopic=null,secondSource=null,secondRetryQueue=null")
	must(t, err)
	expect(t, string(rendered), "!args:", "!SEND_TO")
}
