package agree

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"
)

const (
	appsFile    = "infra/modules/app.bicep"
	busFile     = "infra/modules/servicebus.bicep"
	storeFile   = "infra/modules/cosmos.bicep"
	aksFile     = "infra/modules/aks.bicep"
	configFile  = "emulator/config.json"
	composeFile = "infra/compose.yaml"
	azure       = "infra/k8s/overlays/azure"
	emulator    = "infra/k8s/overlays/emulator"
)

// Overlays are the Kustomize overlays that are rendered and checked.
var Overlays = []string{azure, emulator}

// target is one way to deploy the services: Container Apps, a Kustomize overlay or Docker Compose.
type target struct {
	file      string
	real      bool // uses Azure instead of emulators
	processes map[string]*process
}

// process is the configuration of one container in a deployment target, such as Container Apps or Docker Compose.
type process struct {
	target      *target
	name        string
	environment map[string]string // a reference to a secret or another resource appears in angle brackets
	preStop     time.Duration
	termination time.Duration
	image       string
	cooldowns   []time.Duration // the autoscaler's delays before it scales in
	scaled      map[string]string
	alsoScaled  map[string]string // metadata of the second scale trigger, if any
}

func (w *world) readTargets() error {
	w.targets = []*target{w.containerApps()}
	for _, name := range slices.Sorted(maps.Keys(w.overlays)) {
		t, err := w.overlay(name)
		if err != nil {
			return err
		}
		w.targets = append(w.targets, t)
	}
	composed, err := w.compose()
	if err != nil {
		return err
	}
	w.targets = append(w.targets, composed)
	for _, t := range w.targets {
		for _, name := range Processes {
			if t.processes[name] == nil {
				return fmt.Errorf("%s: there is no %s", t.file, name)
			}
		}
	}
	return nil
}

func (w *world) containerApps() *target {
	t := &target{file: appsFile, real: true, processes: map[string]*process{}}
	for _, app := range OfType(w.resources, "containerApps") {
		template := at(app.Body, "properties", "template")
		container := at(template, "containers", "0")
		p := &process{
			target: t, name: text(container, "name"), environment: map[string]string{},
			termination: time.Duration(number(text(template, "terminationGracePeriodSeconds"))) * time.Second,
			image:       text(container, "image"),
			cooldowns:   []time.Duration{time.Duration(number(text(template, "scale", "cooldownPeriod"))) * time.Second},
			scaled:      fields(template, "scale", "rules", "0", "custom", "metadata"),
			alsoScaled:  fields(template, "scale", "rules", "1", "custom", "metadata"),
		}
		if p.name != "collector" {
			w.same(appsFile, "the tag azd-service-name", text(app.Body, "tags", "azd-service-name"), "azure.yaml", p.name)
		}
		for _, e := range items(container, "env") {
			p.environment[text(e, "name")] = cmp.Or(text(e, "value"), "<>")
		}
		t.processes[p.name] = p
	}
	return t
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return n
}

func (w *world) overlay(name string) (*target, error) {
	objects := w.overlays[name]
	t := &target{file: name, real: name == azure, processes: map[string]*process{}}
	for _, d := range find(objects, "Deployment") {
		container := at(d, "spec", "template", "spec", "containers", "0")
		p := &process{
			target: t, name: text(d, "metadata", "name"), environment: map[string]string{},
			preStop:     time.Duration(number(text(container, "lifecycle", "preStop", "sleep", "seconds"))) * time.Second,
			termination: time.Duration(number(text(d, "spec", "template", "spec", "terminationGracePeriodSeconds"))) * time.Second,
			image:       text(container, "image"), scaled: map[string]string{},
		}
		for _, e := range items(container, "env") {
			p.environment[text(e, "name")] = text(e, "value")
			if at(e, "valueFrom") != nil {
				p.environment[text(e, "name")] = "<>"
			}
		}
		if scaled := named(objects, "ScaledObject", p.name); scaled != nil {
			if at(d, "spec", "replicas") != nil {
				w.problem(name, "%s sets replicas, which resets KEDA's count on every apply", p.name)
			}
			p.cooldowns = []time.Duration{
				time.Duration(number(text(scaled, "spec", "cooldownPeriod"))) * time.Second,
				time.Duration(number(text(scaled, "spec", "advanced", "horizontalPodAutoscalerConfig", "behavior", "scaleDown", "stabilizationWindowSeconds"))) * time.Second,
			}
			p.alsoScaled = fields(scaled, "spec", "triggers", "1", "metadata")
			metadata, _ := at(scaled, "spec", "triggers", "0", "metadata").(map[string]any)
			for key := range metadata {
				if key != "namespace" {
					p.scaled[key] = text(metadata, key)
				}
			}
		}
		t.processes[p.name] = p
	}
	return t, nil
}

func (w *world) compose() (*target, error) {
	var file object
	if err := yaml.Unmarshal([]byte(w.tree[composeFile]), &file); err != nil {
		return nil, fmt.Errorf("%s: %w", composeFile, err)
	}
	t := &target{file: composeFile, processes: map[string]*process{}}
	services, _ := at(file, "services").(map[string]any)
	for name, service := range services {
		p := &process{target: t, name: name, environment: map[string]string{}, image: text(service, "build", "target"), scaled: map[string]string{}}
		environment, _ := at(service, "environment").(map[string]any)
		for key := range environment {
			p.environment[key] = text(environment, key)
		}
		if grace := text(service, "stop_grace_period"); grace != "" {
			var err error
			if p.termination, err = time.ParseDuration(grace); err != nil {
				return nil, fmt.Errorf("%s: stop_grace_period of %s: %w", composeFile, name, err)
			}
		}
		t.processes[name] = p
	}
	return t, nil
}

// setting returns the value that a flag has in a deployed process. For error messages, name identifies where the
// value comes from: an environment variable, or the flag's default.
func (w *world) setting(p *process, flag string) (value, name string) {
	name = p.variable(flag)
	if value, ok := p.environment[name]; ok {
		return value, name
	}
	value, ok := w.code.Flags[p.name][flag]
	if !ok {
		w.problem(p.target.file, "%s has no flag -%s", p.name, flag)
	}
	return value, "the default of -" + flag
}

func (w *world) lasting(p *process, flag string) time.Duration {
	value, name := w.setting(p, flag)
	d, err := time.ParseDuration(value)
	if err != nil && value != "" {
		w.problem(p.target.file, "%s of %s: %v", name, p.name, err)
	}
	return d
}

func (p *process) variable(flag string) string {
	return "ONEEFFECT_" + strings.ToUpper(p.name+"_"+strings.ReplaceAll(flag, "-", "_"))
}

// explicit returns the value that the deployment sets for a flag, if any.
func (p *process) explicit(flag string) string { return p.environment[p.variable(flag)] }
