package agree

import (
	"fmt"
	"path"
	"strings"
)

// scaling checks that each service is scaled by the entity it consumes, with the same rule on
// Container Apps and AKS.
func (w *world) scaling() error {
	w.scaledObjects()
	for _, t := range []*target{w.targets[0], w.target(azure)} {
		projector := t.processes["projector"]
		w.same(t.file, "the second scale trigger of projector", projector.alsoScaled["queueName"], "the code", w.code.Facts.RetryQueue)
		w.same(t.file, "the second messageCount of projector", projector.alsoScaled["messageCount"], "the first", projector.scaled["messageCount"])
		for _, name := range Processes {
			p := t.processes[name]
			looks := p.scaled["queueName"]
			if looks == "" {
				looks = p.scaled["topicName"] + "/" + p.scaled["subscriptionName"]
			}
			w.same(t.file, "the scale trigger of "+name, looks, "the code", w.listened(name))
			w.same(t.file, "messageCount of "+name, p.scaled["messageCount"], appsFile, w.targets[0].processes[name].scaled["messageCount"])
			for _, cooldown := range p.cooldowns {
				w.same(t.file, "the cooldown of "+name, cooldown.String(), appsFile, w.targets[0].processes[name].cooldowns[0].String())
			}
		}
	}
	return nil
}

// scaledObjects checks that each KEDA ScaledObject targets the Deployment with the same name. Its triggers must use the
// Service Bus namespace and the scaler's identity from the ConfigMap "settings".
func (w *world) scaledObjects() {
	objects := w.overlays[azure]
	settings := named(objects, "ConfigMap", "settings")
	for _, scaled := range find(objects, "ScaledObject") {
		name := text(scaled, "metadata", "name")
		w.same(azure, "scaleTargetRef of "+name, text(scaled, "spec", "scaleTargetRef", "name"), "its name", name)
		for _, trigger := range items(scaled, "spec", "triggers") {
			w.same(azure, "the trigger namespace of "+name, text(trigger, "metadata", "namespace"), "its settings", text(settings, "data", "ONEEFFECT_SERVICEBUS_NAME"))
			authentication := named(objects, "TriggerAuthentication", text(trigger, "authenticationRef", "name"))
			w.same(azure, "the scaler identity of "+name, text(authentication, "spec", "podIdentity", "identityId"), "its settings", text(settings, "data", "ONEEFFECT_SCALER_CLIENT_ID"))
		}
	}
}

// identities checks that the service accounts on AKS match the federated identity credentials in aks.bicep.
func (w *world) identities() error {
	objects := w.overlays[azure]
	subjects := map[string]string{}
	for _, r := range OfType(w.resources, "federatedIdentityCredentials") {
		identity := path.Dir(r.Name)
		subjects[identity[strings.LastIndex(identity, "-")+1:]] = text(r.Body, "properties", "subject")
		w.same(aksFile, "audiences of "+r.Name, text(r.Body, "properties", "audiences", "0"), "the platform", "api://AzureADTokenExchange")
	}
	if len(OfType(w.resources, "dataCollectionRuleAssociations")) == 0 {
		w.problem(aksFile, "Container Insights has no data collection rule")
	}
	for _, name := range Processes {
		d := named(objects, "Deployment", name)
		account := named(objects, "ServiceAccount", text(d, "spec", "template", "spec", "serviceAccountName"))
		if account == nil {
			w.problem(azure, "%s has no service account", name)
			continue
		}
		subject := fmt.Sprintf("system:serviceaccount:%s:%s", text(account, "metadata", "namespace"), text(account, "metadata", "name"))
		w.same(aksFile, "the subject of "+name, subjects[name], azure, subject)
		w.same(azure, "the label of "+name+"'s pods", text(d, "spec", "template", "metadata", "labels", "azure.workload.identity/use"), "the platform", "true")
		settings := named(objects, "ConfigMap", "settings")
		w.same(azure, "the client ID of "+name+"'s service account", text(account, "metadata", "annotations", "azure.workload.identity/client-id"),
			"its settings", text(settings, "data", "ONEEFFECT_"+strings.ToUpper(name)+"_CLIENT_ID"))
	}
	w.same(aksFile, "the subject of the scaler", subjects["scaler"], "the platform", "system:serviceaccount:kube-system:keda-operator")
	return nil
}
