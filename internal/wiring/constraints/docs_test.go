package constraints

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/servicebus"
	"oneeffect/test/support/settings"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the constraints in docs/internals/constraints.md")

// These markers enclose the generated section of docs/internals/constraints.md.
const (
	document = "../../../docs/internals/constraints.md"
	begin    = "<!-- begin: constraints, made by: go test ./internal/wiring/constraints -run Document -rewrite -->\n"
	end      = "<!-- end: constraints -->\n"
)

func TestDocument_IsUpToDate(t *testing.T) {
	read, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, opened := strings.Cut(string(read), begin)
	section, after, closed := strings.Cut(rest, end)
	if !opened || !closed {
		t.Fatalf("%s has no section between %q and %q", document, begin, end)
	}
	if want := "\n" + markdown() + "\n"; section != want {
		if *rewrite {
			if err := os.WriteFile(document, []byte(before+begin+want+end+after), 0o644); err != nil {
				t.Fatal(err)
			}
			return
		}
		t.Errorf("the table in %s is out of date: go test ./internal/wiring/constraints -run Document -rewrite", document)
	}
}

func TestDocument_NamesEverySymbol(t *testing.T) {
	text := markdown()
	for _, c := range clauses(Defaults()) {
		for _, s := range slices.Concat(c.left.symbols, c.right.symbols) {
			alreadyWords := strings.Contains(s.name, " ") || s.name == "preStop" || s.name == "DeadLetteringOnMessageExpiration"
			if symbolNames[s.name] == "" && !alreadyWords {
				t.Errorf("%s of %s has no entry in symbolNames", s.name, c.formula())
			}
		}
		if !strings.Contains(text, c.documented()) {
			t.Errorf("%s is not documented", c.formula())
		}
	}
	if got, want := inWords("2·R + T_w ≤ L/3"), "2 × `-renewal` + `-store-timeout` ≤ lock / 3"; got != want {
		t.Errorf("inWords = %q, want %q", got, want)
	}
}

// readEmulatorConfig returns the entities in a configuration file of Microsoft's emulator.
func readEmulatorConfig(t *testing.T, path string) Settings {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	read, err := servicebus.ReadConfig(file)
	if err != nil {
		t.Fatal(err)
	}
	s := Settings{Official: Constant("the official emulator", true)}
	for _, q := range read.Namespace.Queues {
		if q.Name != "tasks" {
			continue
		}
		at := "config.json " + q.Name
		s.Tasks = Entity{
			Lock: Is(at+" LockDuration", q.LockDuration), MaxDelivery: Is(at+" MaxDeliveryCount", q.MaxDelivery),
			TTL:             Is(at+" DefaultMessageTimeToLive", q.TimeToLive),
			DeadLetter:      Is(at+" DeadLetteringOnMessageExpiration", q.DeadLetterExpired),
			DuplicateWindow: Is(at+" DuplicateDetectionHistoryTimeWindow", q.DuplicateWindow),
		}
		if !q.DetectDuplicates {
			t.Errorf("%s does not detect duplicates", at)
		}
	}
	for _, topic := range read.Namespace.Topics {
		if topic.DetectDuplicates {
			t.Errorf("config.json %s detects duplicates: a republished event must arrive", topic.Name)
		}
		for _, sub := range topic.Subscriptions {
			at := "config.json " + topic.Name + "/" + sub.Name
			e := Entity{
				Lock: Is(at+" LockDuration", sub.LockDuration), MaxDelivery: Is(at+" MaxDeliveryCount", sub.MaxDelivery),
				TTL:        Is(at+" DefaultMessageTimeToLive", min(sub.TimeToLive, topic.TimeToLive)),
				DeadLetter: Is(at+" DeadLetteringOnMessageExpiration", sub.DeadLetterExpired),
			}
			switch topic.Name {
			case "task-events":
				s.Events = e
			case "reservations":
				s.Reservations = e
			default:
				t.Errorf("config.json has an unexpected topic %s", topic.Name)
			}
		}
	}
	return s
}

// The emulator's entities must satisfy every constraint and equal the deployed ones. Only the
// TTLs differ, because Microsoft's emulator allows at most an hour.
func TestEmulatorConfig_MatchesDefaults(t *testing.T) {
	file := readEmulatorConfig(t, "../../../emulator/config.json")
	s := Defaults()
	s.Official, s.Tasks, s.Events, s.Reservations = file.Official, file.Tasks, file.Events, file.Reservations
	violations, unchecked := Check(s)
	for _, v := range violations {
		t.Error(v)
	}
	for _, u := range unchecked {
		if !strings.Contains(u.Formula, "M_max") { // the emulator's config file lacks M_max, the maximum message size
			t.Error(u)
		}
	}
	defaults := Defaults()
	defaults.Official = file.Official
	for _, difference := range settings.Differences(file, defaults) {
		if !strings.Contains(difference, "DefaultMessageTimeToLive is 1h0m0s") {
			t.Error(difference)
		}
	}
}

func TestEmulatorConfig_MismatchIsDetected(t *testing.T) {
	file := readEmulatorConfig(t, "../../../emulator/config.json")
	file.Worker = Defaults().Worker
	file.Tasks.MaxDelivery.Value = 9
	file.Tasks.Lock.Value = 6 * time.Minute
	file.Events.TTL.Value = 2 * time.Hour
	file.Reservations.DeadLetter.Value = false
	violations, _ := Check(file)
	if got, want := violatedIDs(violations), []string{"H1", "H10", "H12", "H18"}; !slices.Equal(got, want) {
		t.Errorf("violated = %v, want %v: %v", got, want, violations)
	}
	if got := settings.Differences(file, Defaults()); len(got) < 4 || !strings.Contains(strings.Join(got, "\n"), "config.json tasks MaxDeliveryCount is 9, and tasks MaxDeliveryCount is 10") {
		t.Errorf("differences %q", got)
	}
}
