package agree

import (
	"net"
	"net/url"
	"slices"
	"strings"
)

// ports checks the listen addresses of the orchestrator and the projector in each overlay.
func (w *world) ports() error {
	for _, name := range []string{"orchestrator", "projector"} {
		for _, overlay := range Overlays {
			p := w.target(overlay).processes[name]
			address, as := w.setting(p, "listen")
			host, port, err := net.SplitHostPort(address)
			if err != nil || name == "orchestrator" && p.explicit("oidc-issuer") == "" && host != "127.0.0.1" {
				w.problem(overlay, "%s is %q: use HOST:PORT, on loopback unless there is an issuer", as, address)
			}
			w.policies(p.target, name, port)
		}
	}
	return nil
}

// policies checks that a service's NetworkPolicy, Kubernetes Service and image all use the service's listening
// port.
func (w *world) policies(t *target, name, port string) {
	objects := w.overlays[t.file]
	if policy := named(objects, "NetworkPolicy", name+"-called"); policy != nil {
		w.same(t.file, "the network policy port of "+name, text(policy, "spec", "ingress", "0", "ports", "0", "port"), "its address", port)
	} else if len(objects) > 0 {
		w.problem(t.file, "no network policy opens %s", name)
	}
	if service := named(objects, "Service", name); service != nil {
		w.same(t.file, "the port of the service "+name, text(service, "spec", "ports", "0", "port"), "its address", port)
	}
	if !strings.Contains(w.tree["Dockerfile"], "EXPOSE "+port+"\nENTRYPOINT [\"/app/"+name+"\"]") {
		w.problem("Dockerfile", "the image of %s does not expose %s", name, port)
	}
}

// emulators checks that the addresses of the emulators and the collector lead to ports on which they listen.
func (w *world) emulators() error {
	for _, overlay := range Overlays {
		objects := w.overlays[overlay]
		open := map[string]bool{}
		for _, service := range find(objects, "Service") {
			host := text(service, "metadata", "name")
			deployment := named(objects, "Deployment", host)
			listening := map[string]string{}
			for _, port := range items(deployment, "spec", "template", "spec", "containers", "0", "ports") {
				listening[text(port, "name")] = text(port, "containerPort")
			}
			for _, port := range items(service, "spec", "ports") {
				open[host+":"+text(port, "port")] = true
				w.same(overlay, "the target of port "+text(port, "port")+" of "+host, listening[text(port, "targetPort")], "its service", text(port, "port"))
			}
		}
		for _, d := range slices.Concat(find(objects, "Deployment"), find(objects, "Job")) {
			container := at(d, "spec", "template", "spec", "containers", "0")
			for _, e := range items(container, "env") {
				w.reachable(overlay, text(d, "metadata", "name"), text(e, "name"), text(e, "value"), open)
			}
			for _, argument := range items(container, "args") {
				_, address, ok := strings.Cut(text(argument), "=0.0.0.0:")
				if ok && !open[text(d, "metadata", "name")+":"+address] {
					w.problem(overlay, "%s listens at %s, but no Service targets that port", text(d, "metadata", "name"), address)
				}
			}
		}
		w.egress(overlay)
	}
	w.composed()
	return nil
}

// reachable checks that a URL inside the cluster leads to a Kubernetes Service of the Kustomize overlay. A URL counts
// as inside the cluster if its host name has no dot. The map holds the host:port of each Service.
func (w *world) reachable(overlay, who, variable, value string, open map[string]bool) {
	u, err := url.Parse(value)
	if err != nil || u.Host == "" || strings.Contains(u.Hostname(), ".") {
		return
	}
	if !open[u.Host] {
		w.problem(overlay, "%s of %s is %s, which matches no Service", variable, who, value)
	}
}

// egress checks that the network policies allow the outgoing ports that the services need.
func (w *world) egress(overlay string) {
	allowed := map[string]bool{}
	for _, policy := range find(w.overlays[overlay], "NetworkPolicy") {
		for _, rule := range items(policy, "spec", "egress") {
			for _, port := range items(rule, "ports") {
				allowed[text(port, "port")] = true
			}
		}
	}
	must := []string{"443", "5671", "4318", "53"} // HTTPS, AMQP over TLS, OTLP and DNS
	if overlay == emulator {
		must = []string{"5672", "8081", "8082", "53"}
	}
	for _, port := range must {
		if !allowed[port] {
			w.problem(overlay, "no network policy allows egress to port %s", port)
		}
	}
}

// composed checks the addresses in the Compose file. They must match the downstream that it defines, and
// Microsoft's emulators in emulator/compose.yaml, which it includes.
func (w *world) composed() {
	compose := w.tree[composeFile]
	included := w.tree["emulator/compose.yaml"]
	for variable, at := range map[string]string{"COSMOS_ENDPOINT": "127.0.0.1:8081", "the broker's port": "127.0.0.1:5672"} {
		if !strings.Contains(included, `"`+at+`:`) {
			w.problem("emulator/compose.yaml", "%s is not at %s, as %s expects", variable, at, composeFile)
		}
	}
	t := w.target(composeFile)
	for _, name := range Processes {
		endpoint := t.processes[name].environment["ONEEFFECT_"+strings.ToUpper(name)+"_COSMOS_ENDPOINT"]
		w.same(composeFile, "the Cosmos DB endpoint of "+name, endpoint, "emulator/compose.yaml", "http://127.0.0.1:8081")
	}
	for _, variable := range []string{"CRM_URL", "PRINT_URL"} {
		u, err := url.Parse(t.processes["worker"].environment[variable])
		if err != nil || !strings.Contains(compose, `"-downstream", "`+u.Host+`"`) {
			w.problem(composeFile, "%s is not where the downstream listens", variable)
		}
	}
}
