// Package internal_test holds the architecture: which package may import which,
// as data, and a test that reads the tree and says where it differs.
//
//	cmd ──▶ story ──▶ guards ──▶ message     (diagram: the story's picture, pure)
//	 │                  ▲           ▲
//	 └────▶ adapters ───┴───────────┘         emulator: knows none of them
//
// Test files may go further, since a test of the story wires real adapters to
// real emulators; the witness, emulator/, stays blind to internal/ even there.
package internal_test

import (
	"os"
	"testing"
)

// A ring is what packages at one depth of the architecture have in common.
type ring struct {
	may  []string // rings and packages of this module that it may import
	not  []string // packages of the standard library that do not belong in it
	rule string   // the sentence that a failure ends with
}

var rings = map[string]ring{
	"leaf": {
		may: []string{"leaf"}, not: impure,
		rule: "message is the leaf: it says what travels, knows nobody and does nothing",
	},
	"guard": {
		may: []string{"internal/journal", "leaf"}, not: impure,
		rule: "a guard decides purely: it knows messages only, and does no I/O and no logging",
	},
	"picture": {
		may: []string{"guard", "leaf"}, not: impure,
		rule: "a picture is drawn from what is given: it knows the guards' words, and does no I/O and no logging",
	},
	"story": {
		may: []string{"internal/worker", "internal/deadletter", "picture", "guard", "leaf"}, not: []string{"flag", "net", "os", "os/signal"},
		rule: "the story knows guards and messages only, and the picture that it shows of itself",
	},
	"api": {
		may: []string{"story", "picture", "guard", "leaf"}, not: []string{"flag", "net", "os", "os/signal"},
		rule: "the API translates HTTP into the orchestrator's commands, and uses no adapter",
	},
	"page": {
		may: []string{"api", "story", "picture", "guard", "leaf"}, not: []string{"flag", "net", "os", "os/signal"},
		rule: "the page shows the orchestrator's answers and its pictures, and reaches nothing else",
	},
	"adapter": {
		may: []string{"internal/httpcall", "guard", "leaf"}, not: onlyCommands,
		rule: "an adapter knows guards, messages and its SDK, never the story and never another adapter",
	},
	"support": {
		not:  onlyCommands,
		rule: "telemetry and horizon stand alone: commands pass on what they make",
	},
	"evidence": {
		may: []string{"extension", "story", "adapter", "guard", "leaf", "evidence"}, not: onlyCommands,
		rule: "evidence probes the story, its guards and its adapters",
	},
	"process": {
		may:  []string{"adapter", "support", "leaf"},
		rule: "what all processes do alike is to read settings, to connect, to serve and to receive: it knows adapters, support and messages, never the story",
	},
	"access": {
		may:  []string{"api", "leaf"},
		rule: "access finds out who asks, and tells the story, which says what they may",
	},
	"extension": {
		may: []string{"story", "guard", "leaf"}, not: []string{"flag", "net", "os", "os/signal"},
		rule: "message formats and the sample projection build on the worker and projector, never on an adapter",
	},
	"service": {
		may:  []string{"api", "access", "process", "extension", "story", "page", "adapter", "guard", "leaf", "support"},
		rule: "a service wires product packages and never the emulator",
	},
	"library": {
		may:  []string{"internal/service/workersvc", "internal/standalone", "process", "adapter", "guard", "leaf", "support"},
		rule: "the library wraps the worker service and links neither the emulator nor the sample projection",
	},
	"client": {
		may:  []string{"leaf"},
		rule: "the API client speaks HTTP and links no service code",
	},
	"example": {
		may:  []string{"library", "client"},
		rule: "an example uses only public packages",
	},
	"embedding": {
		may:  []string{"embedding", "embedded emulators", "emulator", "emulator layer", "example", "library", "client", "service", "process", "extension", "story", "picture", "adapter", "guard", "leaf", "support"},
		rule: "the test kit and the dev command run the services on embedded emulators",
	},
	"embedded emulators": {
		may:  []string{"emulator", "emulator layer"},
		rule: "the embedded emulators import no product code, so that the tests of any package can use them",
	},
	"fixture": {
		may:  []string{"embedded emulators", "emulator", "emulator layer", "internal/cosmos"},
		rule: "the fixture imports only the emulators and internal/cosmos, so that in-package tests can use it without an import cycle",
	},
	"fixture services": {
		may:  []string{"fixture", "internal/embedded/connect", "service", "process", "adapter", "leaf"},
		rule: "the fixture starts the services through their constructors, as the commands do",
	},
	"fixture API": {
		may:  []string{"fixture", "api", "story", "guard", "leaf", "internal/cosmos", "emulator", "emulator layer"},
		rule: "apitest runs the orchestrator and its API on the fixture, without the rest of the service",
	},
	"test support": {
		rule: "a test helper does not depend on the product",
	},
	"command": {
		may:  []string{"service", "extension", "client", "internal/cli", "internal/cli/command", "internal/cli/drill", "test/harness", "cmd/internal/process", "api", "access", "process", "story", "picture", "page", "adapter", "guard", "leaf", "support", "evidence"},
		rule: "a command wires what stands in internal/ and never the emulator, which it starts as a process or reaches over the wire",
	},
	"worker's benchmark": {
		may:  []string{"library", "client", "service", "extension", "process", "story", "adapter", "guard", "leaf", "support", "measure", "test support"},
		rule: "a benchmark of the product wires it as a command does, and starts the emulator as a process",
	},
	"facts": {
		may:  []string{"extension", "story", "adapter", "guard", "leaf", "support", "evidence"},
		rule: "facts tells the check of infra/ what the code relies on: it reads internal/ and wires nothing",
	},
	"emulator layer": {
		not:  onlyCommands,
		rule: "this layer of the emulator stands alone: nothing of Service Bus, Cosmos DB or this product is in it",
	},
	"emulator": {
		may:  []string{"emulator", "emulator layer"},
		rule: "the emulator is an independent witness: the standard library, its own packages and the libraries named for it",
	},
	"benchmark": {
		may:  []string{"emulator layer", "measure"},
		rule: "a benchmark is a client: it meets the emulator over the wire only, by an SDK or by the emulator's own codec",
	},
	"measure": {
		rule: "what both benchmarks share knows neither side: it looks at processes and makes a table",
	},
	"tests": {
		rule: "this package has only tests: nobody imports it, and what is no test in it imports nothing of ours",
	},
}

var (
	onlyCommands = []string{"flag", "os/signal"} // flags and signals are read in cmd alone
	impure       = []string{"flag", "log", "log/slog", "net", "net/http", "os", "os/exec", "os/signal"}
)

type row struct {
	pkg, ring string
	toCome    bool
}

// architecture has one row for each package of the tree. A package without a
// row fails; a row without a package fails too, unless its package is to come.
var architecture = []row{
	{pkg: "internal", ring: "tests"},
	{pkg: "docs", ring: "tests"},
	{pkg: "internal/message", ring: "leaf"},
	{pkg: "internal/delivery", ring: "leaf"},
	{pkg: "internal/handler", ring: "leaf"},
	{pkg: "internal/backoff", ring: "leaf"},
	{pkg: "internal/concurrency", ring: "leaf"},
	{pkg: "internal/requestunits", ring: "leaf"},
	{pkg: "internal/typestate", ring: "leaf"},

	{pkg: "internal/claim", ring: "guard"},
	{pkg: "internal/journal", ring: "guard"},
	{pkg: "internal/execution", ring: "guard"},
	{pkg: "internal/receipt", ring: "guard"},

	{pkg: "internal/diagram", ring: "picture"},

	{pkg: "internal/dashboard", ring: "page"},

	{pkg: "internal/worker", ring: "story"},
	{pkg: "internal/orchestrator", ring: "story"},
	{pkg: "internal/deadletter", ring: "story"},
	{pkg: "internal/api", ring: "api"},
	{pkg: "internal/projector", ring: "story"},

	{pkg: "internal/servicebus", ring: "adapter"},
	{pkg: "internal/cosmos", ring: "adapter"},
	{pkg: "internal/yamlhandler", ring: "adapter"},
	{pkg: "internal/httpcall", ring: "adapter"},

	{pkg: "internal/telemetry", ring: "support"},
	{pkg: "internal/constraints", ring: "support"},
	{pkg: "internal/evidence", ring: "evidence"},
	{pkg: "internal/evidence/probe", ring: "evidence"},
	{pkg: "internal/preflight", ring: "evidence"},
	{pkg: "test/sim", ring: "tests"},
	{pkg: "test/paths", ring: "tests"},
	{pkg: "test/model", ring: "tests"},
	{pkg: "test/mutation", ring: "tests"},

	{pkg: "internal/auth", ring: "access"},
	{pkg: "internal/process", ring: "process"},
	{pkg: "cmd/worker", ring: "command"},
	{pkg: "cmd/orchestrator", ring: "command"},
	{pkg: "cmd/projector", ring: "command"},
	{pkg: "cmd/taskctl", ring: "command"},
	{pkg: "internal/cli", ring: "command"},
	{pkg: "internal/cli/command", ring: "command"},
	{pkg: "internal/cli/drill", ring: "command"},
	{pkg: "cmd/local", ring: "command"},
	{pkg: "test/otel", ring: "command"},
	{pkg: "test/bench", ring: "worker's benchmark"},

	{pkg: "internal/jq", ring: "leaf"},
	{pkg: "internal/admission", ring: "story"},
	{pkg: "internal/standalone", ring: "extension"},
	{pkg: "internal/inventory", ring: "extension"},
	{pkg: "internal/service/workersvc", ring: "service"},
	{pkg: "internal/service/orchestratorsvc", ring: "service"},
	{pkg: "internal/service/projectorsvc", ring: "service"},
	{pkg: ".", ring: "library"},
	{pkg: "client", ring: "client"},
	{pkg: "examples", ring: "example"},
	{pkg: "examples/balance", ring: "example"},
	{pkg: "examples/orders", ring: "example"},
	{pkg: "examples/quickstart", ring: "example"},
	{pkg: "examples/steps", ring: "example"},
	{pkg: "internal/embedded", ring: "embedded emulators"},
	{pkg: "internal/embedded/connect", ring: "embedding"},
	{pkg: "test/fixture", ring: "fixture"},
	{pkg: "test/fixture/apitest", ring: "fixture API"},
	{pkg: "test/fixture/services", ring: "fixture services"},
	{pkg: "oneeffecttest", ring: "embedding"},
	{pkg: "internal/devtool", ring: "embedding"},
	{pkg: "cmd/oneeffect", ring: "embedding"},
	{pkg: "cmd/internal/process", ring: "command"},
	{pkg: "test/harness", ring: "command"},
	{pkg: "internal/service", ring: "tests"},
	{pkg: "test/compat", ring: "tests"},
	{pkg: "test/latency", ring: "test support"},
	{pkg: "test/patch", ring: "test support"},
	{pkg: "test/released", ring: "test support"},

	{pkg: "measure", ring: "measure"},
	{pkg: "infra/facts", ring: "facts"},

	{pkg: "emulator", ring: "emulator"},
	{pkg: "emulator/conformance", ring: "emulator"},
	{pkg: "emulator/bench", ring: "benchmark"},
	{pkg: "emulator/broken", ring: "emulator"},
	{pkg: "emulator/amqp", ring: "emulator layer"},
	{pkg: "emulator/authority", ring: "emulator layer"},
	{pkg: "emulator/control", ring: "emulator layer"},
	{pkg: "emulator/disk", ring: "emulator layer"},
	{pkg: "emulator/door", ring: "emulator layer"},
	{pkg: "emulator/identity", ring: "emulator layer"},
	{pkg: "emulator/inprocess", ring: "emulator layer"},
	{pkg: "emulator/late", ring: "emulator layer"},
	{pkg: "emulator/servicebus", ring: "emulator"},
	{pkg: "emulator/servicebus/atom", ring: "emulator layer"},
	{pkg: "emulator/servicebus/broker", ring: "emulator"},
	{pkg: "emulator/servicebus/journal", ring: "emulator"},
	{pkg: "emulator/servicebus/rule", ring: "emulator layer"},
	{pkg: "emulator/cosmos", ring: "emulator"},
	{pkg: "emulator/downstream", ring: "emulator"},
}

const azure = "github.com/Azure/azure-sdk-for-go/sdk/"

// libraries names every module that is imported, and who may: rings and
// packages. The longest path that fits decides. Test files may import all of
// them. docs/adr/dependencies.md says why each is worth having.
var libraries = []struct {
	path string
	by   []string
	rule string
}{
	{azure + "messaging/azservicebus", []string{"internal/servicebus", "internal/preflight", "oneeffecttest", "fixture", "benchmark", "worker's benchmark"}, "internal/servicebus alone speaks to the broker, and what measures or probes it"},
	{"github.com/Azure/go-amqp", []string{"internal/servicebus"}, "internal/servicebus alone sees the broker's errors, and the emulator has a codec of its own"},
	{azure + "data/azcosmos", []string{"internal/cosmos", "internal/preflight", "internal/evidence/probe", "fixture", "benchmark", "worker's benchmark"}, "internal/cosmos alone speaks to the store, what measures or probes it, and the broken variant among the probes, which does what internal/cosmos has no method for"},
	{azure + "azidentity", []string{"command", "process", "adapter"}, "credentials are made in commands and adapters"},
	{azure + "azcore", []string{"library", "oneeffecttest", "service", "command", "process", "adapter", "internal/preflight", "internal/evidence/probe", "fixture", "benchmark", "worker's benchmark"}, "SDK types end in commands and adapters"},
	{azure + "azcore/tracing", []string{"command", "process", "adapter", "internal/telemetry"}, "the tracing bridge is telemetry's"},

	{"go.opentelemetry.io/otel", []string{"api", "library", "service", "command", "process", "story", "adapter", "internal/telemetry", "worker's benchmark"}, "guards and messages are not traced, those who use them are"},
	{"go.opentelemetry.io/otel/sdk", []string{"internal/telemetry"}, "internal/telemetry alone sets telemetry up"},
	{"go.opentelemetry.io/contrib/exporters/autoexport", []string{"internal/telemetry"}, "internal/telemetry alone sets telemetry up"},
	{"go.opentelemetry.io/contrib/bridges/otelslog", []string{"internal/telemetry"}, "internal/telemetry alone sets telemetry up"},
	{"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp", []string{"api", "service", "command", "process", "story", "internal/yamlhandler"}, "HTTP is spoken by commands, the story and internal/yamlhandler"},
	{"github.com/santhosh-tekuri/jsonschema/v6", []string{"fixture API", "internal/evidence"}, "only evidence holds what it reads to a schema, and tests hold answers to theirs"},
	{"github.com/cloudevents/sdk-go/v2", nil, "the envelope is our own, and the SDK an oracle for its tests"},
	{"go.opentelemetry.io/proto/otlp", nil, "only tests read what was exported"},
	{"google.golang.org/grpc", nil, "only tests receive what was exported"},
	{"google.golang.org/protobuf", nil, "only tests read what was exported"},

	{"github.com/go-json-experiment/json", []string{"fixture API", "library", "client", "extension", "service", "embedding", "leaf", "guard", "story", "api", "page", "adapter", "evidence", "command", "worker's benchmark", "emulator", "emulator/control"}, "JSON is no business of this package"},
	{"go.yaml.in/yaml/v4", []string{"command", "internal/yamlhandler"}, "handlers are declared in YAML and nothing else is"},
	{"golang.org/x/net/http", []string{"internal/yamlhandler", "internal/httpcall"}, "only downstream requests have declared headers and proxies"},
	{"golang.org/x/net/html/charset", []string{"library"}, "the library decodes responses for Go handlers"},
	{"golang.org/x/text", []string{"adapter", "internal/standalone", "emulator/servicebus", "internal/cli"}, "text is decoded where it enters"},
	{"github.com/itchyny/gojq", []string{"internal/jq"}, "internal/jq sets the limits of every expression"},
	{"github.com/coreos/go-oidc/v3", []string{"internal/auth"}, "who asks is found out in one place"},
	{"github.com/go-jose/go-jose/v4", []string{"internal/auth"}, "who asks is found out in one place"},
	{"golang.org/x/oauth2", []string{"internal/auth", "internal/yamlhandler"}, "OAuth2 serves dashboard sign-in and downstream tokens"},
	{"github.com/spf13/cobra", []string{"internal/cli", "internal/cli/command", "internal/cli/drill"}, "the operator's command line alone has commands within commands"},
	{"github.com/tmaxmax/go-sse", []string{"client"}, "only the API client reads the event stream"},
	{"golang.org/x/sys/unix", []string{"internal/cli/command"}, "the operator's command line alone asks how wide a terminal is"},
	{"golang.org/x/sync", []string{"internal/concurrency", "command", "embedding", "service", "process", "story", "api", "adapter", "worker's benchmark"}, "pure packages start no goroutines"},
	{"github.com/coder/websocket", []string{"emulator/door"}, "AMQP over WebSocket enters by emulator/door alone"},
	{"github.com/tidwall/jsonc", []string{"emulator", "internal/servicebus"}, "comments in JSON stand only in the emulator's configuration, which internal/servicebus reads for taskctl doctor"},
	{"github.com/sosodev/duration", []string{"emulator", "internal/servicebus", "internal/yamlhandler"}, "ISO 8601 durations appear only in Service Bus settings and handlers.yaml"},
}

func TestEveryPackageImportsOnlyWhatItsRingMay(t *testing.T) {
	files, err := scan(os.DirFS(".."))
	if err != nil {
		t.Fatalf("read the tree: %v", err)
	}
	for _, violation := range check(files) {
		t.Error(violation)
	}
	for _, violation := range checkRows(files, architecture) {
		t.Error(violation)
	}
}
