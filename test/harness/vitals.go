package harness

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// vitals holds the memory and goroutine samples of one process during a soak test.
type vitals struct {
	child   *child
	profile string // base URL of the process's pprof endpoint; empty until the process has logged it
	since   time.Time
	seen    []vital
	missed  int // samples that timed out, as they may on a busy machine
}

// vital is one sample of a process's resource use.
type vital struct {
	after      time.Duration
	goroutines float64 // all goroutines except those counted in renewals
	renewals   float64 // SDK goroutines that renew a link's token; see ofRenewal
	heap       float64 // live heap bytes after a garbage collection
	resident   float64 // resident set size in bytes
}

// lookEvery is the sampling interval.
const lookEvery = time.Second

// watch samples the monitored processes until ctx is done.
func (s *soaking) watch(ctx context.Context) error {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		for _, v := range s.vitals {
			err := v.look(ctx)
			switch {
			case ctx.Err() != nil:
				return nil
			case errors.Is(err, context.DeadlineExceeded):
				v.missed++
			case err != nil:
				return fmt.Errorf("sample memory and goroutines of %s: %w", v.child.name, err)
			}
		}
	}
}

// look takes one sample. It does nothing until the process has logged its pprof address.
func (v *vitals) look(ctx context.Context) error {
	if v.profile == "" {
		log, err := os.ReadFile(v.child.logPath)
		if err != nil {
			return err
		}
		if v.profile = profilesIn(log); v.profile == "" {
			return nil
		}
		v.since = time.Now()
	}
	profile, err := v.ask(ctx, "heap?gc=1&debug=1")
	if err != nil {
		return err
	}
	heap, err := numberIn(profile, `(?m)^# HeapAlloc = (\d+)$`)
	if err != nil {
		return err
	}
	if profile, err = v.ask(ctx, "goroutine?debug=1"); err != nil {
		return err
	}
	goroutines, renewals, err := goroutinesIn(profile)
	if err != nil {
		return err
	}
	resident, err := residentOf(v.child.cmd.Process.Pid)
	if err != nil {
		return err
	}
	v.seen = append(v.seen, vital{time.Since(v.since), goroutines, renewals, heap, resident})
	return nil
}

// profilesIn returns the pprof URL from a process's log, or "".
func profilesIn(log []byte) string {
	lines := bufio.NewScanner(bytes.NewReader(log))
	for lines.Scan() {
		var line struct {
			Message string `json:"msg"`
			Address string `json:"address"`
		}
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Message == "profiles" {
			return line.Address
		}
	}
	return ""
}

// lookBound is the timeout for fetching one profile.
const lookBound = 10 * time.Second

func (v *vitals) ask(ctx context.Context, profile string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, lookBound)
	defer cancel()
	text, _, err := ask(ctx, http.DefaultClient, http.MethodGet, v.profile+profile, nil)
	return text, err
}

func numberIn(profile []byte, number string) (float64, error) {
	found := regexp.MustCompile(number).FindSubmatch(profile)
	if found == nil {
		return 0, fmt.Errorf("the profile has no match for %s: %.80s", number, profile)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}

// ofRenewal identifies the stack of a goroutine that renews a link's token. azservicebus 1.11.0 leaks some of
// these until the client is closed.
//
// Get in its internal/amqpLinks.go checks for existing links before it takes the lock, but not after.
// Concurrent callers therefore create the links one after another, and each replaced set leaves two such
// goroutines behind.
const ofRenewal = "azservicebus/internal.(*Namespace).startNegotiateClaimRenewer."

// goroutinesIn counts the goroutines in a pprof profile. Those with which the Service Bus SDK renews its access
// tokens are counted separately, because the SDK leaks some.
func goroutinesIn(profile []byte) (others, renewals float64, err error) {
	total, err := numberIn(profile, `^goroutine profile: total (\d+)`)
	if err != nil {
		return 0, 0, err
	}
	for stack := range bytes.SplitSeq(profile, []byte("\n\n")) {
		if !bytes.Contains(stack, []byte(ofRenewal)) {
			continue
		}
		n, err := numberIn(stack, `(?m)^(\d+) @ `)
		if err != nil {
			return 0, 0, err
		}
		renewals += n
	}
	return total - renewals, renewals, nil
}

// residentOf returns a process's resident set size in bytes, or NaN on a system without /proc.
func residentOf(pid int) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if errors.Is(err, os.ErrNotExist) {
		return math.NaN(), nil
	}
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if kilobytes, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(kilobytes), "kB")), 64)
			return n * 1024, err
		}
	}
	return 0, fmt.Errorf("/proc/%d/status has no VmRSS", pid)
}

// The limits on a process's growth per minute.
//
// Leaking one goroutine per kill or per dropped link would add more than ten a minute. Leaking 100 bytes per task would
// add about 60 KiB, so heapBound is half of that. The orchestrator's heap gets indexBound instead, because its list of
// the newest 10,000 executions grows until it is full. residentBound is high because resident memory grows in steps,
// and is not returned to the system at once.
const (
	goroutinesBound = 1
	heapBound       = 32 << 10
	indexBound      = 1 << 20
	residentBound   = 1 << 20

	// judgedFrom is how much time the samples must cover before they are checked for leaks. Only samples from the
	// second half of a run count, because a process's pools and lists still grow during the first half.
	judgedFrom = time.Minute
)

// slope is the growth per minute of a fitted line, and its standard error.
type slope struct{ rise, err float64 }

// fit returns the least-squares slope of one measure over time.
func fit(seen []vital, what func(vital) float64) slope {
	n := float64(len(seen))
	var x, y float64
	for _, v := range seen {
		x, y = x+v.after.Minutes()/n, y+what(v)/n
	}
	var xx, xy, rest float64
	for _, v := range seen {
		dx := v.after.Minutes() - x
		xx, xy = xx+dx*dx, xy+dx*(what(v)-y)
	}
	s := slope{rise: xy / xx}
	for _, v := range seen {
		d := what(v) - y - s.rise*(v.after.Minutes()-x)
		rest += d * d
	}
	s.err = math.Sqrt(rest / (n - 2) / xx)
	return s
}

// exceeds reports whether the slope is more than three standard errors above bound.
func (s slope) exceeds(bound float64) bool { return s.rise-3*s.err > bound }

// judge returns a summary of the process's resource use, and an error if that grew or had too few samples.
func (v *vitals) judge(load time.Duration) (line string, err error) {
	half := v.seen[len(v.seen)/2:]
	if len(half) < 3 || v.missed > len(v.seen) {
		line = fmt.Sprintf("too few samples to check %s for leaks: %d succeeded, %d timed out", v.child.name, len(v.seen), v.missed)
		if load >= 2*judgedFrom {
			err = errors.New(line)
		}
		return line, err
	}
	bound := float64(heapBound)
	if v.child.name == "orchestrator" {
		bound = indexBound
	}
	return v.judged(half, bound)
}

// judged checks the trends in the second half of the samples. heap is the limit on heap growth.
func (v *vitals) judged(half []vital, heap float64) (line string, err error) {
	const kib = 1 << 10
	took := half[len(half)-1].after - half[0].after
	var said []string
	var errs []error
	for _, m := range []struct {
		name        string
		of          func(vital) float64
		bound, unit float64
		unitName    string
	}{
		{"goroutines", func(l vital) float64 { return l.goroutines }, goroutinesBound, 1, ""},
		{"heap", func(l vital) float64 { return l.heap }, heap, kib, " KiB"},
		{"resident", func(l vital) float64 { return l.resident }, residentBound, kib, " KiB"},
	} {
		last := m.of(half[len(half)-1])
		if math.IsNaN(last) {
			said = append(said, m.name+" unavailable on this system")
			continue
		}
		s := fit(half, m.of)
		said = append(said, fmt.Sprintf("%s %.0f%s, %+.1f ± %.1f per minute (limit %.0f)", m.name, last/m.unit, m.unitName, s.rise/m.unit, s.err/m.unit, m.bound/m.unit))
		if took >= judgedFrom && s.exceeds(m.bound) {
			errs = append(errs, fmt.Errorf("possible leak: %s of %s grew by %.1f%s per minute (limit %.0f)", m.name, v.child.name, s.rise/m.unit, m.unitName, m.bound/m.unit))
		}
	}
	renewals := half[len(half)-1].renewals
	said = append(said, fmt.Sprintf("token-renewal goroutines %.0f, %+.0f", renewals, renewals-half[0].renewals))
	line = fmt.Sprintf("%s over the last %v, %d samples: %s", v.child.name, took.Round(time.Second), len(half), strings.Join(said, "; "))
	if took < judgedFrom {
		line += fmt.Sprintf(" (not checked: a trend needs at least %v of samples)", judgedFrom)
	}
	return line, errors.Join(errs...)
}
