package evidence

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// Limits on what Verify reads.
const (
	maxLine    = 1 << 20 // bytes in one record, or in the manifest
	maxRecords = 100_000
)

// Aspect is a category of the checks that Verify makes.
type Aspect string

// The values of Aspect.
const (
	AspectSchema       Aspect = "schema"
	AspectChain        Aspect = "chain"
	AspectCompleteness Aspect = "completeness"
	AspectClass        Aspect = "class"
	AspectCoverage     Aspect = "coverage"
	AspectPreflight    Aspect = "preflight"
)

// Problem is one reason why a file fails verification.
type Problem struct {
	Aspect   Aspect `json:"aspect"`
	Sequence int    `json:"sequence"` // the line, counted from 0; -1 for the entire file
	Text     string `json:"text"`
}

func (p Problem) String() string {
	if p.Sequence < 0 {
		return fmt.Sprintf("%s: %s", p.Aspect, p.Text)
	}
	return fmt.Sprintf("%s: record %d: %s", p.Aspect, p.Sequence, p.Text)
}

// Report is the result of Verify.
type Report struct {
	Path     string // the records file
	Run      string
	About    About
	Records  []Record // the records that match the schema
	Head     string   // the hash stored in the last record
	Closed   time.Time
	Problems []Problem
}

// Verify checks a records file, or a run's directory, offline. head is the hash that Run.Close returned. If
// head is empty, the manifest must be in the same directory as the file (evidence/V4).
//
// Failed checks are listed in Report.Problems. An error means that a file could not be read or is too large.
func Verify(path, head string) (Report, error) {
	if about, err := os.Stat(path); err == nil && about.IsDir() {
		path = filepath.Join(path, RecordsFile)
	}
	file, err := os.Open(path)
	if err != nil {
		return Report{}, err
	}
	defer file.Close()
	manifest, err := readManifest(filepath.Join(filepath.Dir(path), ManifestFile))
	if err != nil {
		return Report{}, err
	}
	report, err := verify(file, manifest, head)
	report.Path = path
	return report, err
}

// readManifest returns the content of a manifest, or nil if the file does not exist.
func readManifest(path string) ([]byte, error) {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxLine+1))
	if err == nil && len(text) > maxLine {
		err = fmt.Errorf("%s is longer than %d bytes", path, maxLine)
	}
	return text, err
}

// verify implements Verify for an open file. manifest is nil if there is none.
func verify(records io.Reader, manifest []byte, head string) (Report, error) {
	v := &verification{}
	if err := v.read(records); err != nil {
		return Report{}, err
	}
	v.anchor(manifest, head)
	v.cover()
	return v.Report, nil
}

// verification holds the state of one call of Verify.
type verification struct {
	Report
	lines    int
	previous string
}

func (v *verification) problem(aspect Aspect, sequence int, format string, args ...any) {
	v.Problems = append(v.Problems, Problem{aspect, sequence, fmt.Sprintf(format, args...)})
}

func (v *verification) read(from io.Reader) error {
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if v.lines == maxRecords {
			return fmt.Errorf("the file has more than %d records", maxRecords)
		}
		v.line(bytes.Clone(lines.Bytes()))
		v.lines++
	}
	if err := lines.Err(); err != nil {
		if errors.Is(err, bufio.ErrTooLong) {
			err = fmt.Errorf("record %d is longer than %d bytes", v.lines, maxLine)
		}
		return err
	}
	if v.lines == 0 {
		v.problem(AspectSchema, -1, "the file is empty")
	}
	return nil
}

func (v *verification) line(text []byte) {
	n := v.lines
	// Decode without the schema first, to report missing fields by name and not only as a schema error.
	var loose Record
	if err := message.Decode(text, &loose); err == nil {
		if missing := loose.missing(); len(missing) > 0 {
			v.problem(AspectCompleteness, n, "%s: missing %s", Incomplete, strings.Join(missing, ", "))
		}
	}
	r, err := readRecord(text)
	if err != nil {
		v.problem(AspectSchema, n, "%s", oneLine(err))
	}
	v.link(text, n)
	if err != nil {
		return
	}
	if n == 0 {
		v.Run = r.Run
		if r.Kind == KindRun {
			v.About = *r.About
		}
	}
	switch {
	case r.Sequence != n:
		v.problem(AspectChain, n, "out of order: its sequence number is %d", r.Sequence)
	case r.Run != v.Run:
		v.problem(AspectChain, n, "belongs to another run, %s", r.Run)
	case (n == 0) != (r.Kind == KindRun):
		v.problem(AspectSchema, n, "unexpected kind %s: the first record, and no other, must have the kind run", r.Kind)
	}
	if derived := r.Class(); derived != r.Observed {
		v.problem(AspectClass, n, "the recorded class is %s, but the observations imply %s", r.Observed, derived)
	}
	if p := r.Preflight; p != nil && !p.Holds {
		v.problem(AspectPreflight, n, "invalid: a preflight check failed: %s; expected: %s; %s", p.Reliance, p.Expected, message.Line(p.Seen))
	}
	v.Records = append(v.Records, r)
}

// link checks one line's hash, canonical form and link to the previous line. It works on the raw JSON, so it
// also covers a line that fails the schema.
func (v *verification) link(text []byte, n int) {
	var members map[string]jsontext.Value
	if err := message.Decode(text, &members); err != nil {
		v.problem(AspectChain, n, "cannot be parsed")
		return
	}
	var hash, previous string
	_ = json.Unmarshal(members["hash"], &hash) // anything but a string leaves hash empty, which is reported below
	_ = json.Unmarshal(members["previous"], &previous)
	delete(members, "hash")
	bare, err := canonical(members)
	if err != nil {
		v.problem(AspectChain, n, "cannot be converted to canonical JSON: %v", err)
		return
	}
	if computed := digest(bare); computed != hash {
		v.problem(AspectChain, n, "the recorded hash is %s, but the content hashes to %s", cmp.Or(hash, "missing"), computed)
	}
	if whole, err := message.Canonical(text); err != nil || !bytes.Equal(whole, text) {
		v.problem(AspectChain, n, "is not in canonical form")
	}
	if previous != v.previous {
		v.problem(AspectChain, n, "links to %s, but the previous record has %s", cmp.Or(previous, "nothing"), cmp.Or(v.previous, "no hash"))
	}
	v.previous, v.Head = hash, hash
}

// anchor compares the last record's hash, the head of the hash chain, with the expected hash and with the manifest.
func (v *verification) anchor(manifest []byte, head string) {
	if head != "" && head != v.Head {
		v.problem(AspectChain, -1, "the head is %s, expected %s", v.Head, head)
	}
	if manifest == nil {
		if head == "" {
			v.problem(AspectChain, -1, "cannot rule out a rewritten chain: %s is missing and --head is not set", ManifestFile)
		}
		return
	}
	var m Manifest
	if err := message.Decode(manifest, &m, json.RejectUnknownMembers(true)); err != nil {
		v.problem(AspectChain, -1, "%s: %s", ManifestFile, oneLine(err))
		return
	}
	v.Closed = m.Closed
	for _, d := range []struct{ what, is, says string }{
		{"schema", manifestVersion, m.Schema}, {"run", v.Run, m.Run}, {"head", v.Head, m.Head},
		{"number of records", fmt.Sprint(v.lines), fmt.Sprint(m.Records)},
	} {
		if d.is != d.says {
			v.problem(AspectChain, -1, "%s gives the %s as %s, but it is %s", ManifestFile, d.what, d.says, d.is)
		}
	}
}

// cover checks that a probe run has exactly one record for each of Cases, and no others (evidence/V6).
func (v *verification) cover() {
	if v.About.Purpose != PurposeProbes {
		return
	}
	cases := Cases()
	for _, c := range cases {
		found := 0
		for _, r := range v.Records {
			if !c.recordedIn(r) {
				continue
			}
			found++
			if wrong := c.differences(r); len(wrong) > 0 {
				v.problem(AspectCoverage, r.Sequence, "%s (%s): %s", c.Name, c.Case, strings.Join(wrong, "; "))
			}
		}
		if found != 1 {
			v.problem(AspectCoverage, -1, "%s (%s): %d records, expected one", c.Name, c.Case, found)
		}
	}
	for _, r := range v.Records {
		if r.Probe != nil && !slices.ContainsFunc(cases, func(c Case) bool { return c.recordedIn(r) }) {
			v.problem(AspectCoverage, r.Sequence, "%s (%s) is not a known case", r.Probe.Name, r.Probe.Case)
		}
	}
}

func (c Case) recordedIn(r Record) bool {
	return r.Probe != nil && r.Probe.Name == c.Name && r.Probe.Case == c.Case
}

// differences describes each way in which record r differs from what test case c sends and expects.
func (c Case) differences(r Record) []string {
	var wrong []string
	compare := func(what string, is, must any) {
		if is != must {
			wrong = append(wrong, fmt.Sprintf("%s is %v, expected %v", what, is, must))
		}
	}
	compare("the probe number", r.Probe.Number, c.Probe)
	compare("the kind of evidence", r.Probe.Sense, c.Sense)
	compare("the expected class", r.Expected, c.Expected)
	compare("the event key", r.EventKey, c.EventKey)
	compare("the business entity", r.BusinessEntity, c.Entity)
	compare("the version", r.Version, c.Version)
	ids := make([]string, len(r.DeliveryAttempt))
	for i, a := range r.DeliveryAttempt {
		ids[i] = a.ID
	}
	compare("the transport ids", strings.Join(ids, " "), strings.Join(c.Deliveries, " "))
	// r.Class derives the result, such as Applied, from the observations instead of trusting the recorded result. It
	// can equal c.Expected only if at least two states were observed, so indexing stocks below is safe.
	if r.Class() == c.Expected && c.Before > 0 {
		var stocks []int64
		for _, o := range r.Evidence.LocalObservations {
			if o.State != nil {
				stocks = append(stocks, o.State.Stock)
			}
		}
		compare("the initial stock", stocks[0], c.Before)
		compare("the final stock", stocks[len(stocks)-1], c.After)
	}
	return wrong
}

// Intact reports whether the hash chain is unbroken and ends in the expected head.
func (r Report) Intact() bool {
	return r.Head != "" && !slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.Aspect == AspectChain })
}

// Invalid returns the failed preflight checks. Any one of them invalidates the run (evidence/V8).
func (r Report) Invalid() []Verdict {
	var broken []Verdict
	for _, record := range r.Records {
		if record.Preflight != nil && !record.Preflight.Holds {
			broken = append(broken, *record.Preflight)
		}
	}
	return broken
}

// Tally counts results: Of is the total, and AsExpected is how many of them were as expected.
type Tally struct {
	Of, AsExpected int
}

// Probes counts the probes, and how many of them had the expected result in all of their test cases.
func (r Report) Probes() Tally {
	probes, failed := map[string]bool{}, map[string]bool{}
	for _, record := range r.Records {
		if record.Probe == nil {
			continue
		}
		probes[record.Probe.Name] = true
		if !r.passed(record) {
			failed[record.Probe.Name] = true
		}
	}
	for _, c := range Cases() { // a probe fails if one of its cases has no record
		if probes[c.Name] && !slices.ContainsFunc(r.Records, c.recordedIn) {
			failed[c.Name] = true
		}
	}
	return Tally{Of: len(probes), AsExpected: len(probes) - len(failed)}
}

// Count counts the records of a kind.
func (r Report) Count(kind Kind) Tally {
	var t Tally
	for _, record := range r.Records {
		if record.Kind == kind {
			t.Of++
			if r.passed(record) {
				t.AsExpected++
			}
		}
	}
	return t
}

// passed reports whether a record has its expected class, and verification found no problem in it.
func (r Report) passed(record Record) bool {
	blamed := slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.Sequence == record.Sequence })
	return record.Expected != "" && record.Expected == record.Observed && !blamed
}

// Passes reports whether every record shows its expected result and verification found no problem.
func (r Report) Passes() bool {
	failed := slices.ContainsFunc(r.Records, func(record Record) bool { return record.Kind != KindRun && !r.passed(record) })
	return !failed && len(r.Problems) == 0
}

// Notices returns a warning for each cited documentation page that is overdue for rechecking (evidence/V7).
func (r Report) Notices(now time.Time) []string {
	var notices []string
	for _, s := range r.About.Sources {
		if s.ReviewBy.Passed(now) {
			notices = append(notices, fmt.Sprintf("%q was last checked on %s and was due for review by %s: reread it before relying on the statements that cite it (%s)", s.Title, s.Checked, s.ReviewBy, s.Locator))
		}
	}
	return notices
}

// oneLine returns the text of err without line breaks.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
