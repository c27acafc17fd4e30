// Package internal_test enforces the layout in docs/internals/architecture.md. This file lists which directory may
// import which, and checker_test.go compares the module with that list.
//
// Test files may import more, because they connect real adapters to the emulators. The
// emulators never import internal/, even in tests, so that they stay an independent check.
package internal_test

import (
	"os"
	"slices"
	"testing"
)

// A rule applies to a directory and to those below it that have no rule of their own. In a list of directories, each
// stands for everything below it too, except "." for the root package. The longest match decides, and "!" excludes.
type rule struct {
	may       []string // what it may import besides itself
	forbidden []string // the packages of the standard library that it must not import
	why       string   // the explanation that the test prints for a violation
}

var (
	onlyCommands = []string{"flag", "os/signal"} // only start-up code reads flags and signals
	noSystem     = []string{"flag", "net", "os", "os/exec", "os/signal"}

	pattern = []string{"internal/core", "internal/message"}
	// shipped is the code that a deployed binary may link: all but the emulators, and what embeds them.
	shipped   = []string{".", "client", "outbox", "internal", "!internal/wiring/embedded", "!internal/wiring/devtool"}
	embedding = []string{".", "client", "outbox", "sqltx", "internal", "emulator", "examples", "infra"}
	// frontEnd keeps the stored documents behind package tasks.
	frontEnd = []string{"!internal/core/claim", "!internal/core/execution"}
	// headless keeps the pages, the timeline and the command line out of a worker.
	headless = []string{"!internal/ui", "!internal/taskctl"}
	public   = []string{".", "client", "outbox", "sqltx"}
)

// pure lists the state machines and shared types. They import only each other, and do no I/O, logging or tracing.
var pure = []string{
	"internal/message", "internal/core", "!internal/core/worker", "!internal/core/projector", "!internal/core/relay", "!internal/core/observe", "!internal/core/schedule",
	"internal/fleet/fleetrate", "internal/fleet/registry", "internal/decode/content", "internal/decode/amqpvalue", "internal/decode/jq",
}

// offline lists the packages that may serve HTTP, but send requests only through their interfaces.
var offline = []string{"internal/core", "internal/orchestrator", "internal/fleet", "internal/tasks/deadletter"}

var rules = map[string]rule{
	"internal/message":          {why: "message imports nothing from this module"},
	"internal/core":             {[]string{"internal/message"}, noSystem, "core imports only itself and message"},
	"internal/fleet":            {pattern, noSystem, "fleet builds on core alone"},
	"internal/call":             {pure, onlyCommands, "call imports only state machines and shared types"},
	"internal/decode":           {slices.Concat(pattern, []string{"internal/fleet/registry"}), noSystem, "the decoders build on core, and use no adapter"},
	"internal/tasks":            {slices.Concat(pattern, []string{"internal/fleet/registry", "internal/fleet/sweeper", "internal/decode"}), noSystem, "tasks builds on core and the decoders, and knows neither an adapter nor a front end"},
	"internal/tasks/apiclient":  {pure, []string{"flag", "os"}, "the API's connection is part of the public client, and links no service code"},
	"internal/tasks/deadletter": {slices.Concat(pattern, []string{"internal/decode/content"}), noSystem, "deadletter builds on core, and uses no adapter"},
	"internal/azure": {
		slices.Concat(pure, []string{"internal/core/observe", "internal/core/relay", "internal/core/schedule"}), onlyCommands,
		"an adapter imports state machines, shared types and its SDK, never a service",
	},
	"internal/orchestrator": {
		slices.Concat(pattern, []string{"internal/fleet/registry", "internal/tasks", "!internal/tasks/queues"}), noSystem,
		"the orchestrator builds on core, and uses no adapter",
	},
	"internal/ui": {
		slices.Concat(pattern, frontEnd, []string{"internal/fleet/registry", "internal/decode", "internal/orchestrator", "internal/tasks"}), noSystem,
		"a front end parses, calls package tasks and prints: it uses no adapter, and imports neither claim nor execution",
	},
	"internal/ui/diagram":             {slices.Concat(pure, []string{"internal/tasks"}), noSystem, "diagram only draws a timeline"},
	"internal/ui/auth":                {slices.Concat(pattern, []string{"internal/ui/api"}), nil, "auth identifies the caller and passes it to the API, which defines the roles"},
	"internal/wiring":                 {slices.Concat(shipped, headless), nil, "wiring connects product packages, and imports neither a front end nor the emulator"},
	"internal/wiring/consolesvc":      {slices.Concat(shipped, []string{"!internal/taskctl"}), nil, "the console serves the API and the dashboard"},
	"internal/wiring/orchestratorsvc": {slices.Concat(shipped, []string{"!internal/taskctl"}), nil, "the orchestrator serves the API and the dashboard"},
	"internal/wiring/inventory":       {pattern, noSystem, "the sample projection builds on core alone"},
	"internal/wiring/embedded":        {[]string{"emulator", "internal/wiring/process"}, nil, "the embedded emulators import no product code, so that the tests of any package can use them"},
	"internal/wiring/devtool":         {embedding, nil, "the dev command runs the services on embedded emulators"},
	"internal/taskctl":                {slices.Concat(shipped, frontEnd), nil, "taskctl never links the emulator, and imports neither claim nor execution"},
	"internal/taskctl/taskfile":       {slices.Concat(pattern, []string{"client", "internal/decode/content"}), noSystem, "taskfile decodes what its caller has opened, and uses no adapter"},

	".":             {slices.Concat(shipped, frontEnd, headless, []string{"!internal/wiring/inventory"}), nil, "the public API links neither the emulator, another front end nor the sample projection, and imports neither claim nor execution"},
	"client":        {slices.Concat(pure, []string{"internal/tasks/apiclient"}), nil, "the API client speaks HTTP and links no service code"},
	"outbox":        {[]string{"internal/azure/outgoing", "internal/azure/containerkeys", "internal/azure/watchdog"}, nil, "the outbox works on the user's own SDK clients, and links no service code"},
	"sqltx":         {slices.Concat(shipped, headless, []string{"!internal/wiring/inventory"}), onlyCommands, "sqltx builds on the public API, and links neither the emulator nor taskctl"},
	"oneeffecttest": {embedding, nil, "the test kit runs the services on embedded emulators"},
	"examples":      {public, nil, "an example uses only public packages"},
	"cmd":           {shipped, nil, "a command imports product packages, and neither the emulator nor test code"},
	"cmd/local":     {[]string{"test/harness"}, nil, "the local command is in the harness"},
	"cmd/oneeffect": {[]string{"internal/wiring/devtool"}, nil, "the dev command is in devtool"},
	"emulator":      {[]string{"measure"}, nil, "the emulator is independent: it imports only its own packages and the libraries listed for it"},
	"measure":       {why: "measure is shared by both benchmarks and imports neither the product nor the emulator"},
	"infra":         {slices.Concat(shipped, []string{"!internal/wiring", "internal/wiring/constraints", "internal/wiring/inventory"}), nil, "facts reports the values that infra/check needs, and imports no wiring"},

	"docs":                 {why: "this package has only tests"},
	"test":                 {[]string{"!test"}, nil, "a suite has only tests, and a helper in test/support does not depend on the product"},
	"test/fixture":         {embedding, nil, "the fixture runs the services on embedded emulators"},
	"test/evidence":        {shipped, onlyCommands, "the probes run product code on the endpoints that they are given"},
	"test/drill":           {slices.Concat(shipped, []string{"test/evidence"}), nil, "a drill runs on the endpoints that it is given"},
	"test/harness":         {slices.Concat(shipped, []string{"test/evidence", "test/drill"}), nil, "the harness runs the emulator as a separate process"},
	"test/bench":           {slices.Concat(shipped, []string{"measure", "test/support"}), nil, "the benchmark runs the emulator as a separate process"},
	"test/bench/libworker": {public, nil, "the benchmarked worker uses only public packages"},
	"test/bench/sdkloop":   {why: "the benchmarks' baseline imports only the two SDKs and the standard library"},
}

const azure = "github.com/Azure/azure-sdk-for-go/sdk/"

// sdkUsers lists the directories outside internal/ whose code holds a client of an Azure SDK.
var sdkUsers = []string{"outbox", "examples", "oneeffecttest", "test/fixture", "test/bench", "emulator/bench"}

// libraries lists each third-party module and the directories that may import it. The longest matching path applies.
// Test files may import all of them. docs/internals/adr/dependencies.md justifies each one.
var libraries = []struct {
	path string
	by   []string
	rule string
}{
	{azure + "messaging/azservicebus", slices.Concat(sdkUsers, []string{".", "internal/azure", "!internal/azure/cosmos", "internal/wiring/devtool"}), "only its adapters, the APIs and the command that send, examples, benchmarks and test kits use the Service Bus SDK"},
	{"github.com/Azure/go-amqp", []string{"internal/azure/servicebus", "internal/azure/outgoing"}, "only the packages that send handle AMQP, and the emulator has its own codec"},
	{azure + "data/azcosmos", slices.Concat(sdkUsers, []string{"internal/azure", "!internal/azure/servicebus", "test/evidence/probe"}), "only its adapters, the outbox, examples, probes, benchmarks and test kits use the Cosmos DB SDK"},
	{azure + "azidentity", []string{"internal/azure", "internal/call/yamlhandler", "internal/wiring/process", "internal/taskctl/cli"}, "only commands and adapters create credentials"},
	{azure + "azcore", slices.Concat(sdkUsers, []string{".", "internal/azure", "internal/call/yamlhandler", "internal/wiring", "!internal/wiring/inventory", "internal/taskctl/cli", "test/evidence/probe"}), "SDK types stay out of services and state machines"},

	{"go.opentelemetry.io/otel", []string{".", "outbox", "sqltx", "internal", "test/harness", "test/bench"}, "the client, the examples and the emulators are not traced"},
	{"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp", []string{"internal/ui/api", "internal/core/projector", "internal/wiring", "!internal/wiring/inventory", "internal/call", "test/harness"}, "only packages that serve or send HTTP instrument it"},
	{"github.com/santhosh-tekuri/jsonschema/v6", []string{"test/fixture/apitest", "test/evidence"}, "no product package validates JSON against a schema"},
	{"go.yaml.in/yaml/v4", []string{"internal/taskctl/cli", "internal/call/yamlhandler"}, "only handlers.yaml is YAML"},
	{"golang.org/x/text", []string{"internal/message", "internal/call", "internal/ui/api", "internal/decode/content", "emulator/servicebus", "internal/taskctl/cli", "internal/taskctl/command", "internal/taskctl/taskfile"}, "text is decoded where it enters, and measured where it is printed"},
	{"golang.org/x/sync", []string{"internal", "cmd", "examples", "oneeffecttest", "test/harness", "test/bench"}, "this package starts no groups of goroutines"},
	{"go.opentelemetry.io/otel/sdk", []string{"internal/wiring/telemetry"}, "only internal/wiring/telemetry configures telemetry"},
	{"go.opentelemetry.io/otel/exporters", []string{"internal/wiring/telemetry"}, "only internal/wiring/telemetry configures telemetry"},
	{"go.opentelemetry.io/contrib/exporters/autoexport", []string{"internal/wiring/telemetry"}, "only internal/wiring/telemetry configures telemetry"},
	{"go.opentelemetry.io/contrib/bridges/otelslog", []string{"internal/wiring/telemetry"}, "only internal/wiring/telemetry configures telemetry"},
	{"github.com/cloudevents/sdk-go/v2", nil, "the CloudEvents SDK is only a test oracle for our own envelope"},
	{"go.opentelemetry.io/proto/otlp", nil, "only tests decode exported telemetry"},
	{"google.golang.org/grpc", nil, "only tests receive exported telemetry"},
	{"google.golang.org/protobuf", nil, "only tests decode exported telemetry"},
	{"golang.org/x/net/http", []string{"internal/call/yamlhandler", "internal/call/httpcall"}, "only downstream requests have declared headers and proxies"},
	{"github.com/itchyny/gojq", []string{"internal/decode/jq"}, "internal/decode/jq sets the limits of every expression"},
	{"github.com/netresearch/go-cron", []string{"internal/core/cron"}, "internal/core/cron adds the rules for daylight saving"},
	{"github.com/coreos/go-oidc/v3", []string{"internal/ui/auth"}, "only internal/ui/auth validates tokens"},
	{"github.com/go-jose/go-jose/v4", []string{"internal/ui/auth"}, "only internal/ui/auth validates tokens"},
	{"golang.org/x/oauth2", []string{"internal/ui/auth", "internal/call/yamlhandler"}, "OAuth2 serves dashboard sign-in and downstream tokens"},
	{"github.com/spf13/cobra", []string{"internal/taskctl/cli", "internal/taskctl/command", "test/drill"}, "only taskctl and the drills have nested subcommands"},
	{"github.com/tmaxmax/go-sse", []string{"client"}, "only the API client reads the event stream"},
	{"golang.org/x/sys/unix", []string{"internal/taskctl/command"}, "only taskctl needs the terminal width"},
	{"github.com/coder/websocket", []string{"emulator/door", "internal/azure/servicebus"}, "they are the two ends of AMQP over WebSocket"},
	{"github.com/tidwall/jsonc", []string{"emulator", "internal/azure/servicebus"}, "only the emulator's configuration has comments in JSON; internal/azure/servicebus reads it for taskctl doctor"},
	{"github.com/sosodev/duration", []string{"emulator", "internal/azure/servicebus", "internal/call/yamlhandler"}, "ISO 8601 durations appear only in Service Bus settings and handlers.yaml"},
}

func TestImports_FollowTheLayout(t *testing.T) {
	files, err := scan(os.DirFS(".."))
	if err != nil {
		t.Fatalf("read the tree: %v", err)
	}
	for _, violation := range slices.Concat(check(files), checkNames(files), checkCommands(files), checkCycles(files)) {
		t.Error(violation)
	}
}

// maxGroups limits the directories of internal/, so that its listing shows the design.
const maxGroups = 11

func TestInternal_HasFewDirectories(t *testing.T) {
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	if groups := slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !e.IsDir() }); len(groups) > maxGroups {
		t.Errorf("internal/ has %d directories, and the limit is %d: put the new package in the one that has its purpose", len(groups), maxGroups)
	}
}
