package evidence

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"html/template"
	"io"
	"slices"
	"time"
)

//go:embed page.html.tmpl
var pageText string

//go:embed page.css
var pageStyle string

// WritePage writes a report as a self-contained HTML page. The page uses no scripts, fonts or images, and its
// Content Security Policy forbids them. It ends with what the run does and does not show.
func WritePage(w io.Writer, r Report, now time.Time) error {
	page := template.Must(template.New("page").Parse(pageText))
	sum := sha256.Sum256([]byte(pageStyle))
	return page.Execute(w, pageView{
		Report: r, Style: template.CSS(pageStyle), Policy: "default-src 'none'; base-uri 'none'; form-action 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'",
		Notices: r.Notices(now), Written: now.UTC(),
	})
}

// pageView is what the template reads.
type pageView struct {
	Report
	Style   template.CSS
	Policy  string
	Notices []string
	Written time.Time
}

// probeView is a probe with its cases.
type probeView struct {
	Number     int
	Name       string
	Cases      []Record
	AsExpected bool
}

// ProbeViews groups the probe records by probe, sorted by probe number.
func (v pageView) ProbeViews() []probeView {
	var views []probeView
	for _, r := range v.Records {
		if r.Probe == nil {
			continue
		}
		i := slices.IndexFunc(views, func(p probeView) bool { return p.Name == r.Probe.Name })
		if i < 0 {
			views = append(views, probeView{Number: r.Probe.Number, Name: r.Probe.Name, AsExpected: v.shown(r.Probe.Name)})
			i = len(views) - 1
		}
		views[i].Cases = append(views[i].Cases, r)
	}
	slices.SortStableFunc(views, func(a, b probeView) int { return cmp.Compare(a.Number, b.Number) })
	return views
}

// Of returns the records of the given kind.
func (v pageView) Of(kind Kind) []Record {
	return slices.DeleteFunc(slices.Clone(v.Records), func(r Record) bool { return r.Kind != kind })
}

// shown reports whether every case of the probe has a record with the expected class and no verification
// problem.
func (r Report) shown(probe string) bool {
	found := false
	for _, c := range Cases() {
		if c.Name != probe {
			continue
		}
		i := slices.IndexFunc(r.Records, c.recordedIn)
		if i < 0 || !r.passed(r.Records[i]) {
			return false
		}
		found = true
	}
	return found
}

// Contradiction is an incorrect conclusion that a reader of the evidence report might draw. Shown is set if this
// run's probes contradict it.
type Contradiction struct {
	Forbidden
	Shown bool
}

// Contradictions returns the misconceptions in ForbiddenConclusions, and whether this run's probes disprove each
// one.
func (v pageView) Contradictions() []Contradiction {
	var all []Contradiction
	for _, f := range ForbiddenConclusions() {
		shown := len(v.Invalid()) == 0 && !slices.ContainsFunc(f.Probes, func(name string) bool { return !v.shown(name) })
		all = append(all, Contradiction{f, shown})
	}
	return all
}

// Statement is one conclusion of the report, and whether the run supports it.
type Statement struct {
	Text  string
	Holds bool
}

// Decision returns the report's conclusions. A conclusion holds only if the hash chain is intact and the
// probes behind it had the expected results. A run with a failed preflight check has no conclusions
// (evidence/V8).
func (v pageView) Decision() []Statement {
	rests := []struct {
		text   string
		probes []string
	}{
		{"An event with a stable receipt key takes effect once, even if it is redelivered with a different transport id.", []string{Baseline, Redelivery}},
		{"A consumer that applies its effect before its receipt repeats the effect if it crashes between the two. With both in one batch, the same crash does not repeat it.", []string{CrashWindow}},
		{"A stale version needs its own rule: its key is new, so deduplication does not detect it.", []string{StaleLower}},
		{"A record that omits its residual risk is detected.", []string{NoRisk}},
		{"Both rules apply to a webhook: the request id survives redelivery, and a lower version is rejected even with a new request id.", []string{Webhook}},
	}
	if len(v.Invalid()) > 0 {
		return nil
	}
	var all []Statement
	for _, r := range rests {
		holds := v.Intact() && !slices.ContainsFunc(r.probes, func(name string) bool { return !v.shown(name) })
		all = append(all, Statement{r.text, holds})
	}
	return all
}

// Undecided lists the guarantees that the run does not prove, even if every probe passes.
func (v pageView) Undecided() []string {
	all := []string{
		"Exactly-once delivery or processing by the broker, or across systems.",
		"A total order of events, or any order beyond the versions of one entity.",
		"That another topology is safe: several regions, failover, a restore from a backup, receipts that have expired.",
		"That systems downstream of this projection are idempotent.",
		"That the deployed projector has the same version and configuration as the tested one. The probes ran the code in a separate process, with a dedicated topic and database.",
	}
	if v.Count(KindPreflight).Of == 0 {
		all = append(all, "That Service Bus and Cosmos DB behave as oneeffect requires: this run skipped the preflight.")
	}
	return all
}
