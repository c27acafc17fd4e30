package devtool

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/decode/decoder"
)

func TestSample_HasTheKeyThatTheFlagsName(t *testing.T) {
	for _, test := range []struct{ format, key, typeFrom, want string }{
		{"json", ".body.orderId", "", "1001"},
		{"json", ".messageId", ".subject", "1001"},
		{"json", ".payload.order.id | tonumber", ".body.order.kind", "1001"},
		{"json", `.body."order id" // .correlationId`, `.properties["rbs2-msg-type"] | split(",")[0]`, "1001"},
		{"json", `"\(.properties.tenant)/\(.body.kind)/\(.sessionId)"`, ".body.kind", "1001/customer.create/1001"},
		{"raw", ".body", "", "Ada"},
		{"raw", ".body.scan", "", "1001"},
		{"cloudevents", "", "", "/sample 1001"},
		{"cloudevents", ".body.data.orderId", ".body.subject", "1001"},
		{"eventgrid", "", "", "/sample 1001"},
		{"masstransit", ".payload.orderId", "", "1001"},
		{"nservicebus", "", "", "1001"},
		// No sample fits these.
		{"json", ".body.lines[0].sku", "", ""},
		{"json", ".body", "", ""},
		{"json", ".body.id.value", "", ""},
		{"json", ".properties.order.id", "", ""},
		{"json", ".messageId", `"shop." + .subject`, ""},
	} {
		p := project{Options: decoder.Options{Format: test.format, Key: test.key, TypeFrom: test.typeFrom}}
		if s := p.newSample(t.Context()); s.Key != test.want || (s.Problem != nil) != (test.want == "") {
			t.Errorf("%+v: sample = %+v", test, s)
		}
	}
}

// everyField are flags of init whose expressions read each part of a message, with names that need quoting.
const everyField = "-queue=orders -type-from=.properties.kind -key=.body[\"it's`\"]+.messageId+.subject+.correlationId+.sessionId"

func TestInit_ReadmeSendsTheSample(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, everyField))
	t.Chdir(dir)
	readme, err := os.ReadFile("README.md")
	must(t, err)
	command := regexp.MustCompile(`(?m)^    oneeffect send .*`).Find(readme)
	words, err := exec.CommandContext(t.Context(), "sh", "-c", `oneeffect() { printf '%s\n' "$@"; };`+string(command)).Output()
	must(t, err)
	env, stop := startDev(t, "-no-worker")
	defer stop()
	must(t, run(t.Context(), strings.Fields(string(words)), env, io.Discard))

	client, err := azservicebus.NewClientFromConnectionString(env.Get("SERVICEBUS_CONNECTION_STRING"), nil)
	must(t, err)
	defer func() { must(t, client.Close(t.Context())) }()
	receiver, err := client.NewReceiverForQueue("orders", nil)
	must(t, err)
	sent, err := receiver.PeekMessages(t.Context(), 2, nil)
	if err != nil || len(sent) != 1 {
		t.Fatalf("%s sent %d messages: %v", command, len(sent), err)
	}
	m := sent[0]
	if string(m.Body) != "{\"it's`\":\"1001\",\"name\":\"Ada\"}" || m.ApplicationProperties["kind"] != sampleType {
		t.Errorf("%s sent %s with the properties %v", command, m.Body, m.ApplicationProperties)
	}
	for name, value := range map[string]*string{"MessageId": &m.MessageID, "Subject": m.Subject, "CorrelationId": m.CorrelationID, "SessionId": m.SessionID} {
		if value == nil || *value != sampleKey {
			t.Errorf("%s did not set the %s", command, name)
		}
	}
}

// Like TestInit_AdaptsTheSampleHandler, this builds the generated files against this repository.
func TestInit_TestsPassOrNameTheSample(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles and crash-tests each project")
	}
	for flags, passes := range map[string]bool{
		everyField:                     true,
		"-format=raw -type=scan.store": true,
		"-format=cloudevents -topic=shop -subscription=crm -retry-queue=retry": true,
		"-queue=orders -key=.body.lines[0].sku":                                false,
	} {
		dir := t.TempDir()
		var printed strings.Builder
		must(t, run(t.Context(), append([]string{"init", dir, "-tidy=false", "-source=git.example/r.git@v1.0.0"}, strings.Fields(flags)...), nil, &printed))
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		must(t, err)
		test := exec.CommandContext(t.Context(), "go", append([]string{"test", "-vet=off"}, files...)...)
		test.Dir = "../../.."
		output, err := test.CombinedOutput()
		const place = "sample in handler_test.go"
		if (err == nil) != passes || strings.Contains(printed.String(), place) == passes || strings.Contains(string(output), place) == passes {
			t.Errorf("%s: init printed %s\ngo test: %v\n%s", flags, &printed, err, output)
		}
	}
}

// The guide quotes examples/guide, so the tests there must be those that its reader gets.
func TestInit_WritesTheTestsOfTheGuide(t *testing.T) {
	page, err := os.ReadFile("../../../docs/getting-started.md")
	must(t, err)
	command := regexp.MustCompile(`(?m)^oneeffect init \S+ (.*)`).FindSubmatch(page)
	if command == nil {
		t.Fatal("the guide has no init command")
	}
	dir := t.TempDir()
	must(t, initIn(t, dir, string(command[1])))
	for _, name := range []string{"env.go", "handler_test.go", "crash_test.go"} {
		got, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		if want, err := os.ReadFile("../../../examples/guide/" + name); err != nil || string(got) != string(want) {
			t.Errorf("examples/guide/%s (%v) differs from what init writes:\n%s", name, err, got)
		}
	}
}
