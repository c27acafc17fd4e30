package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// flip is an edit that makes one file disagree with the others about a shared value. It finds the anchor text in the
// file, and replaces the next occurrence of the old text with the new text.
type flip struct{ file, anchor, old, new string }

const (
	config  = "emulator/config.json"
	compose = "infra/compose.yaml"
	base    = "infra/k8s/base/"
	azure   = "infra/k8s/overlays/azure/"
	local   = "infra/k8s/overlays/emulator/"
)

func TestAgree_DetectsSharedValueChangedInOnePlace(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	code, err := agree.Ask(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	tree, err := agree.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	rendered, err := renderAll(tree)
	if err != nil {
		t.Fatal(err)
	}
	templates := compiled(t)
	resources, err := agree.Deploy(tree, templates)
	if err != nil {
		t.Fatal(err)
	}
	if problems, err := agree.Check(tree, code, rendered, resources); err != nil || len(problems) > 0 {
		t.Fatalf("before anything is changed: %v %v", err, problems)
	}
	t.Run("resources", func(t *testing.T) {
		flipResources(t, resources, func(changed []arm.Resource) bool {
			problems, err := agree.Check(tree, code, rendered, changed)
			return err != nil || len(problems) > 0
		})
	})
	all := flips()
	caught := make(chan bool, len(all))
	t.Run("flips", func(t *testing.T) {
		for _, f := range all {
			t.Run(fmt.Sprintf("%s after %s: %s", f.file, f.anchor, f.old), func(t *testing.T) {
				t.Parallel()
				changed, err := tree.With(f.file, f.anchor, f.old, f.new)
				if err != nil {
					t.Fatal(err)
				}
				manifests := rendered
				if strings.HasPrefix(f.file, "infra/k8s/") {
					if manifests, err = renderAll(changed); err != nil {
						caught <- true // Kustomize rejected the change
						return
					}
				}
				deployed := resources
				if f.file == "azure.yaml" || strings.HasSuffix(f.file, ".parameters.json") {
					if deployed, err = agree.Deploy(changed, templates); err != nil {
						caught <- true
						return
					}
				}
				problems, err := agree.Check(changed, code, manifests, deployed)
				if err == nil && len(problems) == 0 {
					t.Errorf("%q for %q went unnoticed", f.new, f.old)
					return
				}
				caught <- true
			})
		}
	})
	t.Logf("%d of %d caught", len(caught), len(all))
}

func renderAll(tree agree.Tree) (map[string][]byte, error) {
	rendered := map[string][]byte{}
	for _, overlay := range agree.Overlays {
		var err error
		if rendered[overlay], err = render(tree, overlay); err != nil {
			return nil, err
		}
	}
	return rendered, nil
}

func flips() []flip {
	var all []flip
	for _, part := range [][]flip{brokerFlips(), processFlips(), clusterFlips(), emulatorFlips(), otherFlips()} {
		all = append(all, part...)
	}
	return all
}

func brokerFlips() []flip {
	var all []flip
	received := [][2]string{
		{`"LockDuration": "PT5M"`, `"LockDuration": "PT4M"`}, {`"MaxDeliveryCount": 10`, `"MaxDeliveryCount": 9`},
		{`"DefaultMessageTimeToLive": "PT1H"`, `"DefaultMessageTimeToLive": "PT30M"`},
		{`"DeadLetteringOnMessageExpiration": true`, `"DeadLetteringOnMessageExpiration": false`},
		{`"RequiresSession": false`, `"RequiresSession": true`},
	}
	for anchor, values := range map[string][][2]string{
		`"Name": "tasks"`: append([][2]string{
			{`"RequiresDuplicateDetection": true`, `"RequiresDuplicateDetection": false`},
			{`"DuplicateDetectionHistoryTimeWindow": "PT5M"`, `"DuplicateDetectionHistoryTimeWindow": "PT4M"`},
		}, received...),
		`"Name": "orchestrator"`: received, `"Name": "inventory"`: received,
		`"Name": "task-events"`: {{`"RequiresDuplicateDetection": false`, `"RequiresDuplicateDetection": true`}},
		`"Queues"`:              {{`"tasks"`, `"task"`}}, `"Topics"`: {{`"task-events"`, `"events"`}, {`"orchestrator"`, `"o"`}, {`"reservations"`, `"r"`}, {`"inventory"`, `"i"`}},
	} {
		for _, v := range values {
			all = append(all, flip{config, anchor, v[0], v[1]})
		}
	}
	return all
}

func processFlips() []flip {
	var all []flip
	for _, name := range agree.Processes {
		prefix := "ONEEFFECT_" + strings.ToUpper(name) + "_"
		if name != "worker" { // the worker's manifests set no LOCK or GRACE, because the worker derives both itself
			all = append(all,
				flip{base + name + ".yaml", prefix + "LOCK", "5m", "4m"},
				flip{base + name + ".yaml", prefix + "GRACE", "90s", "80s"},
				flip{base + name + ".yaml", "", prefix + "LOCK", prefix + "LOCKS"},
				flip{compose, "  " + name + ":", prefix + "LOCK: 5m", prefix + "LOCK: 4m"},
				flip{compose, "  " + name + ":", prefix + "GRACE: 90s", prefix + "GRACE: 80s"},
			)
		}
		all = append(all,
			flip{azure + name + ".yaml", "TEMPORALITY", "delta", "cumulative"},
			flip{base + name + ".yaml", "", "terminationGracePeriodSeconds: 120", "terminationGracePeriodSeconds: 60"}, flip{base + name + ".yaml", "GOMEMLIMIT", "460MiB", "600MiB"},
			flip{base + name + ".yaml", "limits:", "512Mi", "2Gi"}, flip{base + name + ".yaml", "image: ", "oneeffect/" + name, "oneeffect/x"},
			flip{base + name + ".yaml", "kind: ServiceAccount", "name: " + name, "name: x"},
			flip{azure + name + ".yaml", "", "WorkloadIdentityCredential", "ManagedIdentityCredential"}, flip{azure + name + ".yaml", "workload.identity/use", `"true"`, `"false"`},
			flip{local + name + ".yaml", prefix + "COSMOS_ENDPOINT", "8081", "8080"}, flip{local + name + ".yaml", "", "SERVICEBUS_CONNECTION_STRING", "X"},
			flip{compose, "  " + name + ":", "stop_grace_period: 120s", "stop_grace_period: 60s"}, flip{compose, "  " + name + ":", "127.0.0.1:8081", "127.0.0.1:8082"},
			flip{compose, "  " + name + ":", "target: " + name, "target: x"},
			flip{compose, "  " + name + ":", "GOMEMLIMIT: 460MiB", "GOMEMLIMIT: 512MiB"},
		)
	}
	for name, port := range map[string]string{"orchestrator": "8080", "projector": "8083"} {
		prefix := "ONEEFFECT_" + strings.ToUpper(name) + "_LISTEN"
		all = append(all,
			flip{base + name + ".yaml", prefix, port, "9000"}, flip{base + name + ".yaml", "containerPort", port, "9000"}, flip{base + name + ".yaml", "kind: Service\n", port, "9000"},
			flip{base + "network.yaml", name + "-called", "port: " + port, "port: 9000"},
			flip{base + name + ".yaml", "preStop:", "seconds: 5", "seconds: 31"},
			flip{"Dockerfile", "", "EXPOSE " + port, "EXPOSE 9000"},
		)
	}
	return append(all,
		flip{compose, "", "ORCHESTRATOR_OIDC_CLIENT", "ORCHESTRATOR_OIDC_CLIENTS"},
		flip{azure + "collector.yaml", "GOMEMLIMIT", "460MiB", "512MiB"}, flip{azure + "collector.yaml", "", "GOMEMLIMIT", "GOMEMLIMITS"},
		flip{local + "emulator.yaml", "name: setup", "57MiB", "64MiB"}, flip{local + "emulator.yaml", "", "900MiB", "500MiB"},
		flip{compose, "  setup:", "mem_limit: 64m", "mem_limit: 512m"}, flip{compose, "  downstream:", "GOMEMLIMIT: 900MiB", "GOMEMLIMIT: 900"},
		flip{compose, "x-process:", "mem_limit: 512m", "mem_limit: 2g"},
		flip{base + "worker.yaml", "MAX_DELIVERY", `"10"`, `"12"`}, flip{compose, "MAX_DELIVERY", `"10"`, `"12"`},
		flip{azure + "projector.yaml", "RESERVATION_TTL", "336h", "300h"}, flip{local + "projector.yaml", "RESERVATION_TTL", "1h", "2h"}, flip{compose, "RESERVATION_TTL", "1h", "2h"},
	)
}

func clusterFlips() []flip {
	all := []flip{
		{azure + "scaling.yaml", "name: worker", "queueName: tasks", "queueName: task"}, {azure + "scaling.yaml", "name: orchestrator", "subscriptionName: orchestrator", "subscriptionName: x"},
		{azure + "collector.yaml", "kind: Service", "port: 4318", "port: 4317"}, {azure + "collector.yaml", "", "containerPort: 4318", "containerPort: 4319"},
		{azure + "collector.yaml", "", "contrib:0.165.0", "contrib:0.160.0"}, {azure + "network.yaml", "", "port: 5671", "port: 5672"},
		{azure + "kustomization.yaml", "", "namespace: oneeffect", "namespace: other"},
	}
	for _, name := range agree.Processes {
		all = append(all,
			flip{azure + "scaling.yaml", "\n  name: " + name, "cooldownPeriod: 600", "cooldownPeriod: 300"}, flip{azure + "scaling.yaml", "\n  name: " + name, "stabilizationWindowSeconds: 600", "stabilizationWindowSeconds: 300"},
			flip{azure + "scaling.yaml", "\n  name: " + name, `messageCount: "`, `messageCount: "1`}, flip{azure + "scaling.yaml", "\n  name: " + name, "name: " + name, "name: x"},
			flip{azure + "kustomization.yaml", "", "fieldPath: data.ONEEFFECT_" + strings.ToUpper(name) + "_CLIENT_ID", "fieldPath: data.ONEEFFECT_SCALER_CLIENT_ID"},
		)
	}
	return all
}

func emulatorFlips() []flip {
	var all []flip
	for name, port := range map[string]string{"amqp": "5672", "cosmos": "8081", "downstream": "8082", "control": "8084"} {
		all = append(all, flip{local + "emulator.yaml", "args:", name + "=0.0.0.0:" + port, name + "=0.0.0.0:9000"},
			flip{local + "emulator.yaml", "ports:", "containerPort: " + port, "containerPort: 9000"}, flip{local + "emulator.yaml", "kind: Service", "port: " + port, "port: 9000"})
	}
	return append(all,
		flip{local + "worker.yaml", "CRM_URL", "8082", "8083"}, flip{local + "orchestrator.yaml", "LISTEN", "127.0.0.1:8080", "0.0.0.0:8080"},
		flip{local + "emulator.yaml", "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT", "8081", "8080"}, flip{compose, "CRM_URL", "8082", "8083"}, flip{compose, "\"-downstream\"", "8082", "8083"},
		flip{"emulator/compose.yaml", "", "127.0.0.1:8081:", "127.0.0.1:8082:"}, flip{"emulator/compose.yaml", "", "127.0.0.1:5672:", "127.0.0.1:5673:"},
	)
}

func otherFlips() []flip {
	all := []flip{
		{"Dockerfile", "", "golang:1.27.5", "golang:1.27.4"}, {".github/workflows/ci.yml", "", `go-version: "1.27.5"`, `go-version: "1.27.4"`}, {"Dockerfile", "", "process.version", "process.release"},
		{"Dockerfile", "", "./cmd/projector", "./cmd/project"}, {"Dockerfile", "", "--from=build ", "--from=builder "},
		{azure + "kustomization.yaml", "", "fieldPath: data.ONEEFFECT_SERVICEBUS_NAME", "fieldPath: data.ONEEFFECT_SERVICEBUS_HOST"},
		{azure + "kustomization.yaml", "", "fieldPath: data.ONEEFFECT_SCALER_CLIENT_ID", "fieldPath: data.ONEEFFECT_WORKER_CLIENT_ID"}, {azure + "scaling.yaml", "authenticationRef:", "name: scaler", "name: scaled"},
		{"infra/collector/build/go.mod", "", "exporter/azuremonitorexporter v0.165.0", "exporter/azuremonitorexporter v0.160.0"},
		{"infra/main.parameters.json", "", `"alertEmail"`, `"email"`}, {"infra/worker.parameters.json", "", "SERVICE_WORKER_IMAGE_NAME", "SERVICE_W_IMAGE_NAME"},
		{"handlers.yaml", "", "${CRM_URL}", "${CRM_BASE}"},
		{"infra/worker.parameters.json", "", "ONEEFFECT_SERVICEBUS_HOST", "ONEEFFECT_HOST"}, {"infra/projector.parameters.json", "", `"clientId"`, `"client"`},
		{"infra/roles.json", "", `"send task-events", `, ""}, {"infra/roles.json", "", `"own tasks"`, `"own tasks", "own namespace"`},
		{base + "worker.yaml", "kind: Deployment", "spec:", "spec:\n  replicas: 2"},
		{"infra/chart/values.yaml", "", "contrib:0.165.0", "contrib:0.160.0"},
	}
	for _, name := range agree.Processes {
		all = append(all, flip{"azure.yaml", "\n  " + name + ":", "target: " + name, "target: x"}, flip{"azure.yaml", "services:", "\n  " + name + ":", "\n  x" + name + ":"})
	}
	return all
}
