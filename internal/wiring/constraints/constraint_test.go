package constraints

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/test/support/prose"
)

// violatedIDs returns the IDs of the violated constraints.
func violatedIDs(violations []Violation) []string {
	var names []string
	for _, v := range violations {
		names = append(names, v.ID)
	}
	return distinct(names)
}

// eachSetting calls visit for every setting in s.
func eachSetting(s *Settings, visit func(name string, value reflect.Value)) {
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		switch {
		case v.Kind() == reflect.Slice:
			for i := range v.Len() {
				walk(v.Index(i))
			}
		case v.Kind() == reflect.Struct && v.FieldByName("Value").IsValid():
			visit(v.FieldByName("Name").String(), v)
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				walk(v.Field(i))
			}
		}
	}
	walk(reflect.ValueOf(s).Elem())
}

func TestDefaults_SatisfyEveryConstraint(t *testing.T) {
	violations, unchecked := Check(Defaults())
	for _, v := range violations {
		t.Error(v)
	}
	for _, u := range unchecked {
		t.Error(u)
	}
	names := map[string]bool{}
	s := Defaults()
	eachSetting(&s, func(name string, _ reflect.Value) {
		if names[name] {
			t.Errorf("two settings are called %q", name)
		}
		names[name] = true
	})
}

func TestAll_ListsEachConstraintOnceInOrder(t *testing.T) {
	for i, r := range All() {
		if want := fmt.Sprintf("H%d", i+1); r.ID != want || oracle[want] == nil {
			t.Errorf("row %d is %s, want %s, and an oracle for it", i, r.ID, want)
		}
	}
	if n := len(All()); n != len(oracle) || n != 28 {
		t.Errorf("%d constraints, %d oracles, want 28", n, len(oracle))
	}
}

// violators lists, for each constraint, changes to the default settings that violate that constraint and no other.
var violators = map[string][]func(*Settings){
	"H1": {
		func(s *Settings) {
			s.Events.Lock.Value, s.Orchestrator.LockRenewal.Value = 301*time.Second, time.Second
		},
		func(s *Settings) {
			s.Reservations.Lock.Value, s.Projector.LockRenewal.Value = 4*time.Second, time.Second
		},
		func(s *Settings) { s.Worker.LockRenewal.Value = 101 * time.Second },
	},
	"H2":  {func(s *Settings) { s.Worker.ChallengerMargin.Value = 4 * time.Second }},
	"H3":  {func(s *Settings) { s.Worker.OwnerMargin.Value = 300 * time.Millisecond }},
	"H4":  {func(s *Settings) { s.Worker.Renewal.Value = 141 * time.Second }},
	"H5":  {func(s *Settings) { s.Worker.Renewal.Value = 19 * time.Second }},
	"H6":  {func(s *Settings) { s.Worker.Renewal.Value = 281 * time.Second }},
	"H7":  {func(s *Settings) { s.Worker.BusyWait.Value = 15 * time.Second }, func(s *Settings) { s.Worker.BusyWait.Value = 280 * time.Second }},
	"H8":  {func(s *Settings) { s.Worker.Buffered.Value = 281 * time.Second }},
	"H9":  {func(s *Settings) { s.Worker.PublishTimeout.Value = 141 * time.Second }},
	"H10": {func(s *Settings) { s.Worker.MaxAttempts.Value = 9 }, func(s *Settings) { useMicrosoftEmulator(s); s.Events.MaxDelivery.Value = 11 }},
	"H11": {func(s *Settings) { s.Worker.Keep.Value = 22 * day }},
	"H12": {func(s *Settings) { s.Tasks.TTL.Value = 22 * day }, func(s *Settings) { s.Events.DeadLetter.Value = false }},
	"H13": {func(s *Settings) { s.Handlers[0].KeyWindow.Value, s.Handlers[0].DefaultAttempts = 20*time.Minute, true }},
	"H14": {func(s *Settings) { s.Orchestrator.ReplayAge.Value = 22 * day }},
	"H15": {func(s *Settings) { s.Orchestrator.UnknownReplayAge.Value = 20 * time.Minute }},
	"H16": {func(s *Settings) { s.Store.KeepExecutions.Value = 40 * day }, func(s *Settings) { s.Worker.Keep.Value = 91 * day }},
	"H17": {func(s *Settings) { s.Orchestrator.SendTimeout.Value = 30 * time.Second }, func(s *Settings) { s.Orchestrator.RelayPeriod.Value = 135 * time.Second }},
	"H18": {
		func(s *Settings) { s.Tasks.DuplicateWindow.Value = 8 * day },
		func(s *Settings) { useMicrosoftEmulator(s); s.Tasks.DuplicateWindow.Value = 6 * time.Minute },
		func(s *Settings) { useMicrosoftEmulator(s); s.Events.TTL.Value = 2 * time.Hour },
	},
	"H19": {func(s *Settings) { s.Orchestrator.ReconcileAge.Value = 6 * time.Minute }, func(s *Settings) { s.Orchestrator.ReconcilePeriod.Value = 16 * time.Minute }},
	"H20": {func(s *Settings) { s.Events.TTL.Value = 16 * time.Minute }},
	"H21": {func(s *Settings) { s.Orchestrator.Reconciler.Value = false; s.Orchestrator.Outage.Value = time.Hour }},
	"H22": {func(s *Settings) { s.Projector.KeepReceipts.Value = 34 * day }, func(s *Settings) { s.Projector.WebhookRetry.Value = 60 * day }},
	"H23": {
		func(s *Settings) { s.Worker.Grace.Value = 44 * time.Second },
		func(s *Settings) {
			s.Handlers[0].Call.Value = 66 * time.Second
			s.Orchestrator.UnknownReplayAge.Value = time.Hour
		},
		func(s *Settings) { s.Orchestrator.Grace.Value = 25 * time.Second },
		func(s *Settings) { s.Projector.Termination.Value = 89 * time.Second },
		func(s *Settings) { s.Worker.Termination.Value = 601 * time.Second },
	},
	"H24": {func(s *Settings) { s.Worker.Cooldown.Value = 5 * time.Minute }},
	"H25": {func(s *Settings) { s.Handlers[0].BackoffMax.Value = 999 * time.Millisecond }},
	"H26": {
		func(s *Settings) { s.Handlers[0].Attempts.Value = 271 },
		func(s *Settings) { s.Handlers[0].Attempts.Value, s.Handlers[0].KeyWindow.Value = 18, time.Hour },
	},
	"H27": {
		func(s *Settings) { s.ExecutionID.Value, s.MessageIDSuffix.Value = 97, 27 },
		func(s *Settings) { s.MessageIDSuffix.Value = 33 },
		func(s *Settings) { s.Orchestrator.MaxMessage.Value = 250 << 10 },
		func(s *Settings) { s.Handlers[1].Result.Value = 2 << 20 },
	},
	"H28": {
		func(s *Settings) { s.Store.ClaimTTL.Value = false },
		func(s *Settings) { s.Store.MultipleWrites.Value = true },
		func(s *Settings) { s.Store.Session.Value = false },
	},
}

// useMicrosoftEmulator selects Microsoft's emulator and fits the entities to its limits.
func useMicrosoftEmulator(s *Settings) {
	s.Official.Value = true
	for _, e := range []*Entity{&s.Tasks, &s.Events, &s.Reservations} {
		e.TTL.Value = time.Hour
	}
}

func TestCheck_EachConstraintCanFailAlone(t *testing.T) {
	for _, r := range All() {
		if len(violators[r.ID]) == 0 {
			t.Errorf("%s: no entry in violators", r.ID)
		}
		for i, mutate := range violators[r.ID] {
			s := Defaults()
			mutate(&s)
			violations, unchecked := Check(s)
			want := []string{r.ID}
			if r.ID == "H6" { // a lease that is too short for one renewal (H6) is also too short for two (H4)
				want = []string{"H4", "H6"}
			}
			if got := violatedIDs(violations); !slices.Equal(got, want) {
				t.Errorf("%s, change %d: violated = %v: %v", r.ID, i, got, violations)
			}
			if len(unchecked) > 0 {
				t.Errorf("%s, change %d: not checked: %v", r.ID, i, unchecked)
			}
		}
	}
}

// validSettings returns several valid configurations. Every clause of every constraint applies to at least one.
func validSettings() []Settings {
	official, unreconciled, fastRenewal := Defaults(), Defaults(), Defaults()
	useMicrosoftEmulator(&official)
	unreconciled.Orchestrator.Reconciler.Value = false
	for _, p := range []*Process{&fastRenewal.Worker.Process, &fastRenewal.Orchestrator.Process, &fastRenewal.Projector.Process} {
		p.LockRenewal.Value = time.Second
	}
	fastRenewal.Worker.Renewal.Value = 20 * time.Second
	return []Settings{Defaults(), official, unreconciled, fastRenewal}
}

// findBoundary bisects between a valid and an invalid value. It returns the two adjacent values between which
// the predicate changes.
func findBoundary(holds func(int64) bool, good, bad int64) (int64, int64) {
	for good-bad > 1 || bad-good > 1 {
		middle := good + (bad-good)/2
		if holds(middle) {
			good = middle
		} else {
			bad = middle
		}
	}
	return good, bad
}

// Each setting is raised and lowered until the oracle, the tests' independent version of the constraints,
// rejects it. Check must agree with the oracle on the last valid value and on the first invalid one.
func TestCheck_IsExactAtEveryBoundary(t *testing.T) {
	crossed := map[string]bool{} // the formulas whose boundary the test has crossed
	for _, base := range validSettings() {
		for name, holds := range oracle {
			eachSetting(&base, func(setting string, v reflect.Value) {
				value := v.FieldByName("Value")
				if value.Kind() == reflect.Bool {
					return
				}
				before := value.Int()
				defer value.SetInt(before)
				with := func(n int64) bool {
					value.SetInt(n)
					return holds(base)
				}
				far := int64(400 * day)
				if value.Type() != reflect.TypeFor[time.Duration]() {
					far = 1 << 22 // a smaller range, because counts are multiplied by durations and could overflow
				}
				for _, bad := range []int64{0, far} {
					if with(bad) {
						continue
					}
					last, first := findBoundary(with, before, bad)
					value.SetInt(last)
					if violations, _ := Check(base); slices.Contains(violatedIDs(violations), name) {
						t.Errorf("%s does not hold with %s = %d, and should", name, setting, last)
					}
					value.SetInt(first)
					satisfied := true
					for _, c := range clauses(base) {
						if c.applies && !c.holds() {
							crossed[c.formula()], satisfied = true, satisfied && c.id != name
						}
					}
					if satisfied {
						t.Errorf("%s holds with %s = %d, and should not", name, setting, first)
					}
				}
			})
		}
	}
	for _, c := range clauses(Defaults()) {
		if c.op != equal && !crossed[c.formula()] {
			t.Errorf("%s: no setting crosses the boundary of %s", c.id, c.formula())
		}
	}
}

// For random settings, Check reports exactly the violations that the tests' independent oracle finds
// (constraints/R1, R3).
func TestCheck_MatchesOracleOnRandomSettings(t *testing.T) {
	const seed = 28
	random := rand.New(rand.NewPCG(seed, seed))
	seen := map[string]int{}
	for range 300 {
		s := Defaults()
		s.Handlers[0].KeyWindow.Value = time.Hour // the tries always fit in a day (H26)
		eachSetting(&s, func(_ string, v reflect.Value) {
			switch value := v.FieldByName("Value"); {
			case random.IntN(6) > 0:
			case value.Kind() == reflect.Bool:
				value.SetBool(!value.Bool())
			default:
				percent := []int64{0, 50, 90, 99, 101, 110, 200, 300}
				value.SetInt(value.Int() * percent[random.IntN(len(percent))] / 100)
			}
		})
		violations, _ := Check(s)
		got := violatedIDs(violations)
		for name, holds := range oracle {
			if slices.Contains(got, name) == holds(s) {
				t.Fatalf("%s: violated %v, oracle says %v, with %+v", name, !holds(s), holds(s), s)
			}
			if !holds(s) {
				seen[name]++
			}
		}
	}
	for name := range oracle {
		if seen[name] == 0 {
			t.Errorf("%s never failed: the settings are not random enough", name)
		}
	}
}

// A constraint with an unknown value is reported as not checked, never as satisfied (constraints/R2).
func TestCheck_ReportsUnknownValuesAsUnchecked(t *testing.T) {
	violations, unchecked := Check(Settings{})
	if len(violations) > 0 {
		t.Errorf("violations without any settings: %v", violations)
	}
	for _, r := range All() {
		if !slices.ContainsFunc(unchecked, func(u Unchecked) bool { return u.ID == r.ID }) {
			t.Errorf("%s passes with nothing known", r.ID)
		}
	}
	// A constraint must be reported as unchecked if any of its settings is unknown. To find those settings, violate the
	// constraint and read the violation's text. Then make one setting at a time unknown, by clearing its Name.
	for name, mutations := range violators {
		if name == "H12" || name == "H28" {
			// These constraints check several settings separately. If one setting is unknown, another can still violate
			// them.
			continue
		}
		s := Defaults()
		mutations[0](&s)
		violations, _ := Check(s)
		tried := 0
		eachSetting(&s, func(setting string, v reflect.Value) {
			if setting == "" || !strings.Contains(" "+violations[0].Left+" "+violations[0].Right, " "+setting+" ") {
				return
			}
			tried++
			v.FieldByName("Name").SetString("")
			defer v.FieldByName("Name").SetString(setting)
			_, unchecked := Check(s)
			if !slices.ContainsFunc(unchecked, func(u Unchecked) bool { return u.ID == name }) {
				t.Errorf("%s is not reported as unchecked without %s", name, setting)
			}
		})
		if tried == 0 {
			t.Errorf("%s: no setting is named in %v", name, violations[0])
		}
	}
}

// A violation gives the values on both sides, the consequence, and the settings to change (constraints/R1).
func TestViolation_GivesValuesConsequenceAndRemedy(t *testing.T) {
	s := Defaults()
	s.Worker.Renewal = Is("-renewal", 141*time.Second)
	s.Worker.StoreTimeout = Is("-store-timeout", 10*time.Second)
	s.Worker.Keep = Is("config.json keep", 22*day)
	s.Store.Session.Value = false
	violations, _ := Check(s)
	want := []struct{ facts, remedy string }{
		{"H4 & -renewal 2m21s & -store-timeout 10s & 4m52s & at most & -lease 5m & -owner-margin 10s & 4m50s & loses the lease", "lower -renewal & -store-timeout & -owner-margin & raise -lease"},
		{"H11 & config.json keep 528h & at least & 504h & idempotent & 1h32m40s & 529h32m40s & second effect", "lower -max-attempts & retry.backoff & raise config.json keep"},
		{"H11 & config.json keep 528h & at least & 504h & non-idempotent & 52m40s & 528h52m40s & second effect", "lower -max-attempts & raise config.json keep"},
		{"H28 & defaultConsistencyLevel off & own writes", "on & defaultConsistencyLevel"},
	}
	if len(violations) != len(want) {
		t.Fatalf("%d violations: %v", len(violations), violations)
	}
	for i, v := range violations {
		if !prose.Names(v.Error(), want[i].facts+" & "+want[i].remedy) || !prose.Names(v.Remedy, want[i].remedy) {
			t.Errorf("%v\nwant %+v", v, want[i])
		}
	}
	if prose.Names(violations[2].Remedy, "retry.backoff") {
		t.Errorf("the remedy names a setting that does not apply: %v", violations[2])
	}
}

func TestViolation_RemedyFixesIt(t *testing.T) {
	for name, mutations := range violators {
		for i, mutate := range mutations {
			s := Defaults()
			mutate(&s)
			violations, _ := Check(s)
			v := violations[0]
			// Four constraints may lack a remedy, because they can be violated by constants that no setting changes: H1
			// (lock duration), H8 (a waiting message's lock), H14 (late replays) and H27 (Azure's size limits).
			if v.Remedy == "" && name != "H1" && name != "H8" && name != "H14" && name != "H27" {
				t.Errorf("%s, change %d: no remedy", name, i)
			}
			fixed := v.Remedy == ""
			eachSetting(&s, func(setting string, field reflect.Value) {
				if setting == "" || !strings.Contains(v.Remedy, setting) {
					return
				}
				value := field.FieldByName("Value")
				if value.Kind() == reflect.Bool {
					value.SetBool(!value.Bool())
					left, _ := Check(s)
					fixed = fixed || !slices.Contains(violatedIDs(left), name)
					value.SetBool(!value.Bool())
					return
				}
				before := value.Int()
				defer value.SetInt(before)
				for _, n := range []int64{0, before / 2, before * 9 / 10, before*11/10 + 1, before * 2, before * 24} {
					value.SetInt(n)
					left, _ := Check(s)
					fixed = fixed || !slices.Contains(violatedIDs(left), name)
				}
			})
			if !fixed {
				t.Errorf("%s, change %d: nothing that %q names helps", name, i, v.Remedy)
			}
		}
	}
}
