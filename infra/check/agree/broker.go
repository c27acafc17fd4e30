package agree

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"
)

// entity holds the properties of a queue, topic or subscription. Bicep and Microsoft's emulator use the same
// names for them.
type entity map[string]string

// settings lists the properties that each kind of entity must set, so that none depends on a default.
var settings = map[string][]string{
	"queue":        {"lockDuration", "maxDeliveryCount", "defaultMessageTimeToLive", "deadLetteringOnMessageExpiration", "requiresDuplicateDetection", "duplicateDetectionHistoryTimeWindow", "requiresSession"},
	"topic":        {"defaultMessageTimeToLive", "requiresDuplicateDetection"},
	"subscription": {"lockDuration", "maxDeliveryCount", "defaultMessageTimeToLive", "deadLetteringOnMessageExpiration", "requiresSession"},
}

func kindOf(name string, queues ...string) string {
	switch {
	case slices.Contains(queues, name):
		return "queue"
	case strings.Contains(name, "/"):
		return "subscription"
	}
	return "topic"
}

// bicepEntities returns the entities that the templates create, by name. A subscription is named topic/name.
func (w *world) bicepEntities() map[string]entity {
	found := map[string]entity{}
	for _, kind := range []string{"queues", "topics", "subscriptions"} {
		for _, r := range OfType(w.resources, kind) {
			found[childName(r)] = entityOf(at(r.Body, "properties"))
		}
	}
	return found
}

// entityOf converts properties to an entity, with camel-case names and durations in seconds.
func entityOf(properties any) entity {
	e := entity{}
	for key, value := range fields(properties) {
		if d, err := iso(value); err == nil {
			value = fmt.Sprintf("PT%.0fS", d.Seconds())
		}
		e[strings.ToLower(key[:1])+key[1:]] = value
	}
	return e
}

// configEntities returns the entities of the emulator's configuration, by name.
func (w *world) configEntities() (map[string]entity, error) {
	var config object
	if err := yaml.Unmarshal([]byte(withoutComments(w.tree[configFile])), &config); err != nil {
		return nil, fmt.Errorf("%s: %w", configFile, err)
	}
	found := map[string]entity{}
	take := func(name string, from any) { found[name] = entityOf(at(from, "Properties")) }
	for _, namespace := range items(config, "UserConfig", "Namespaces") {
		for _, queue := range items(namespace, "Queues") {
			take(text(queue, "Name"), queue)
		}
		for _, topic := range items(namespace, "Topics") {
			take(text(topic, "Name"), topic)
			for _, subscription := range items(topic, "Subscriptions") {
				take(text(topic, "Name")+"/"+text(subscription, "Name"), subscription)
			}
		}
	}
	return found, nil
}

// withoutComments drops // comment lines, which are not valid JSON.
func withoutComments(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "//") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// entities checks that the templates and the emulator's configuration define the entities that the code uses,
// with the same properties. The time to live may differ, because Microsoft's emulator limits it to an hour.
func (w *world) entities() error {
	inBicep := w.bicepEntities()
	inConfig, err := w.configEntities()
	if err != nil {
		return err
	}
	facts := w.code.Facts
	coded := []string{facts.Queue, facts.RetryQueue}
	for topic, subscription := range facts.Subscriptions {
		coded = append(coded, topic, topic+"/"+subscription)
	}
	slices.Sort(coded)
	notifications := w.targets[0].processes["orchestrator"].explicit("notify-topic")
	if inBicep[notifications] == nil {
		w.problem(busFile, "the orchestrator publishes to %q, which is not created", notifications)
	}
	delete(inBicep, notifications)
	delete(inConfig, notifications)
	for file, has := range map[string]map[string]entity{busFile: inBicep, configFile: inConfig} {
		w.same(file, "the list of entities", strings.Join(slices.Sorted(maps.Keys(has)), " "), "internal/message", strings.Join(coded, " "))
		for _, name := range coded {
			kind := kindOf(name, facts.Queue, facts.RetryQueue)
			for _, key := range settings[kind] {
				value, ok := has[name][key]
				if !ok {
					w.problem(file, "%s does not set %s", name, key)
				}
				switch key {
				case "deadLetteringOnMessageExpiration":
					w.same(file, key+" of "+name, value, "the requirements", "true")
				case "requiresSession":
					w.same(file, key+" of "+name, value, "the receivers' requirements", "false")
				case "requiresDuplicateDetection":
					// Topics must not detect duplicates: a completion event that is published again has to be
					// delivered again.
					w.same(file, key+" of "+name, value, "the requirements", strconv.FormatBool(kind == "queue"))
				}
				if key != "defaultMessageTimeToLive" {
					w.same(busFile, key+" of "+name, inBicep[name][key], configFile, inConfig[name][key])
				}
			}
		}
	}
	const ttl = "defaultMessageTimeToLive"
	w.same(busFile, ttl+" of "+facts.RetryQueue, inBicep[facts.RetryQueue][ttl], "the queue", inBicep[facts.Queue][ttl])
	w.same(configFile, ttl+" of "+facts.RetryQueue, inConfig[facts.RetryQueue][ttl], "the queue", inConfig[facts.Queue][ttl])
	for topic, subscription := range facts.Subscriptions {
		w.same(busFile, ttl+" of "+topic, inBicep[topic][ttl], "its subscription", inBicep[topic+"/"+subscription][ttl])
		w.same(busFile, ttl+" of "+topic, inBicep[topic][ttl], "the queue", inBicep[facts.Queue][ttl])
		w.same(configFile, ttl+" of "+topic, inConfig[topic][ttl], "its subscription", inConfig[topic+"/"+subscription][ttl])
		w.same(configFile, ttl+" of "+topic, inConfig[topic][ttl], "the queue", inConfig[facts.Queue][ttl])
	}
	return nil
}

// entitiesOf returns the entities that a target's services use, and the file that defines them.
func (w *world) entitiesOf(t *target) (map[string]entity, string, error) {
	if t.real {
		return w.bicepEntities(), busFile, nil
	}
	entities, err := w.configEntities()
	return entities, configFile, err
}

var isoDuration = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?$`)

// iso parses an ISO 8601 duration whose largest unit is days.
func iso(text string) (time.Duration, error) {
	m := isoDuration.FindStringSubmatch(text)
	if m == nil || strings.Join(m[1:], "") == "" {
		return 0, fmt.Errorf("%q is not an ISO 8601 duration", text)
	}
	var d time.Duration
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.Atoi(m[i+1]) // an absent unit counts as 0
		d += time.Duration(n) * unit
	}
	return d, nil
}

// listened returns the entity that a service consumes.
func (w *world) listened(process string) string { return w.code.Facts.Sources[process] }

// processes checks that each service's Service Bus settings match the entities, and that it is given no
// unknown environment variable.
func (w *world) processes() error {
	for _, t := range w.targets {
		entities, file, err := w.entitiesOf(t)
		if err != nil {
			return err
		}
		for _, name := range Processes {
			p := t.processes[name]
			e := entities[w.listened(name)]
			lock, err := iso(e["lockDuration"])
			if err != nil {
				w.problem(file, "lockDuration of %s: %v", w.listened(name), err)
			}
			if told := w.lasting(p, "lock"); told != 0 { // if it is 0, the service discovers the lock duration
				w.same(t.file, "the lock of "+name, told.String(), file, lock.String())
			}
			w.variables(p)
		}
		w.same(t.file, "retry-queue of projector", t.processes["projector"].explicit("retry-queue"), "the code", w.code.Facts.RetryQueue)
		deliveries, _ := w.setting(t.processes["worker"], "max-delivery")
		w.same(t.file, "max-delivery of worker", deliveries, file, entities[w.code.Facts.Queue]["maxDeliveryCount"])
		ttl, err := iso(entities[w.listened("projector")]["defaultMessageTimeToLive"])
		if err != nil {
			w.problem(file, "defaultMessageTimeToLive of %s: %v", w.listened("projector"), err)
		}
		w.same(t.file, "reservation-ttl of projector", w.lasting(t.processes["projector"], "reservation-ttl").String(), file, ttl.String())
		for _, flag := range []string{"challenger-margin", "keep"} {
			w.same(t.file, flag+" of orchestrator", t.processes["orchestrator"].explicit(flag), "the worker", t.processes["worker"].explicit(flag))
		}
	}
	return nil
}
