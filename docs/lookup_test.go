package docs_test

import (
	"go/ast"
	"go/constant"
	"go/token"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// constants has the expression of each constant that the product declares, by "package directory.name".
type constants map[string]declaredConstant

type declaredConstant struct {
	dir   string
	file  goFile
	value ast.Expr
}

// readConstants reads the source, because many of the constants are not exported.
func readConstants(t *testing.T) constants {
	t.Helper()
	all, product := constants{}, regexp.MustCompile(`^(internal|outbox|sqltx)/`)
	eachGoFile(t, func(name string) error {
		if strings.HasSuffix(name, "_test.go") || !product.MatchString(name) {
			return nil
		}
		file, err := parseGo(name)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.CONST {
				for _, spec := range group.Specs {
					for i, value := range spec.(*ast.ValueSpec).Values {
						all[path.Dir(name)+"."+spec.(*ast.ValueSpec).Names[i].Name] = declaredConstant{path.Dir(name), file, value}
					}
				}
			}
		}
		return nil
	})
	return all
}

var standardConstants = map[string]int64{
	"time.Millisecond": int64(time.Millisecond), "time.Second": int64(time.Second), "time.Minute": int64(time.Minute), "time.Hour": int64(time.Hour),
	"math.MaxUint32": math.MaxUint32,
}

// value returns the value of a constant, which is unknown if there is none with that name.
func (all constants) value(name string) constant.Value {
	if n, ok := standardConstants[name]; ok {
		return constant.MakeInt64(n)
	}
	return all.evaluate(all[name], all[name].value)
}

func (all constants) evaluate(in declaredConstant, e ast.Expr) constant.Value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0)
	case *ast.Ident:
		return all.value(in.dir + "." + e.Name)
	case *ast.SelectorExpr:
		for _, imported := range in.file.Imports {
			if dir := strings.Trim(imported.Path.Value, `"`); path.Base(dir) == e.X.(*ast.Ident).Name {
				return all.value(strings.TrimPrefix(dir, module) + "." + e.Sel.Name)
			}
		}
	case *ast.CallExpr:
		if name, ok := e.Fun.(*ast.Ident); ok && name.Name == "len" {
			return constant.MakeInt64(int64(len(constant.StringVal(all.evaluate(in, e.Args[0])))))
		}
	case *ast.BinaryExpr:
		x, y := all.evaluate(in, e.X), all.evaluate(in, e.Y)
		if shift, _ := constant.Uint64Val(y); e.Op == token.SHL {
			return constant.Shift(x, token.SHL, uint(shift))
		}
		return constant.BinaryOp(x, e.Op, y)
	}
	return constant.MakeUnknown()
}

// tableRows returns the cells of each table row of a page, without the headers.
func tableRows(t *testing.T, name string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "|-") {
			rows = rows[:len(rows)-1]
		} else if strings.HasPrefix(line, "| ") {
			rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
		}
	}
	return rows
}

// A waiting reason is a string constant whose name starts with Wait.
func TestWaiting_PageHasEveryReason(t *testing.T) {
	all, isReason := readConstants(t), regexp.MustCompile(`\.Wait[A-Z]\w*$`)
	inCode, onPage := map[string]bool{}, map[string]bool{}
	for name := range all {
		if isReason.MatchString(name) && all.value(name).Kind() == constant.String {
			inCode[constant.StringVal(all.value(name))] = true
		}
	}
	delete(inCode, constant.StringVal(all.value("internal/core/claim.WaitAlone")))   // it is never stored or shown
	delete(inCode, constant.StringVal(all.value("internal/core/claim.WaitExpired"))) // it identifies a marker, which does not wait
	for _, row := range tableRows(t, "docs/reference/waiting.md") {
		for _, found := range regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(row[0], -1) {
			onPage[found[1]] = true
		}
	}
	if len(inCode) == 0 || !maps.Equal(inCode, onPage) {
		t.Errorf("docs/reference/waiting.md has the reasons\n%q, and the code\n%q", slices.Sorted(maps.Keys(onPage)), slices.Sorted(maps.Keys(inCode)))
	}
}

// limitConstants names the constants behind the figures of each row of docs/reference/limits.md, in order. A name is
// the end of one constant's "package directory.name". After ~, the page rounds the value down. A row without a name has
// a default that is no constant.
var limitConstants = map[string]string{
	"A task's data (`-keep`)":                                  "claim.DefaultKeep",
	"A task's key on an existing queue, or a mark (`-forget`)": "",
	"Task lifetime (`notAfter`)":                               "message.TaskLifetime",
	"Deadline":                                                 "message.DefaultDeadline",
	"Replay delay (`-replay-settle`)":                          "claim.DefaultReplayDelay",
	"Retention of an early cancel or an early signal":          "claim.EarlyRetention",
	"Wait for a changed handler":                               "claim.HandlerWait message.DefaultDeadline",
	"Wait of a call that has moved":                            "claim.HandlerWait",
	"Wait for an exclusive key":                                "message.DefaultDeadline",
	"Lateness of a task's message":                             "claim.OverdueAfter",
	"A removed schedule's hold on new ones":                    "schedule.lapseAfter",
	"Lateness of a schedule's time":                            "schedule.MaxLate",
	"A schedule's wait for its previous task":                  "schedule.MaxOverlapWait",
	"Retries of a `sqltx` step":                                "sqltx.keyWindow",
	"Retention of a `sqltx` step's receipt":                    "sqltx.receiptLifetime",
	"Retries of a rejected `sqltx` start or signal":            "sqltx.retryRejectedFor",
	"Retention of a versioned event's receipt":                 "workersvc.keepReceipts",
	"Idleness of a task that has no message":                   "queues.LostAfter",
	"Registration of a stopped worker":                         "registry.Retention",
	"Retention of an execution":                                "cosmos.executionRetention",

	"Retries of one step, an open circuit breaker, or a backlog that does not move": "overview.patience",

	"Steps, waits and patches":                                           "journal.MaxSteps",
	"Results of steps":                                                   "message.MaxStepResult journal.MaxResults",
	"One signal, or the payload of `Continue`":                           "journal.MaxValue",
	"Signals, including those left from earlier rounds":                  "journal.MaxSignals journal.MaxValues",
	"From the start to the end of the last wait":                         "journal.MaxDuration",
	"One wait, with sessions or on a subscription without a retry queue": "worker.maxSleepInPlace",
	"The function's own work between two steps":                          "workflow.Patience",
	"Children of one call":                                               "handler.MaxChildren",
	"Levels of children":                                                 "handler.MaxChildLevels",
	"A child's name":                                                     "handler.MaxChildName",
	"A child's payload":                                                  "handler.MaxChildPayload",
	"Results of one call's children":                                     "claim.MaxValue message.MaxStepResult",

	"A task's result":                      "claim.MaxValue",
	"Progress":                             "progress.MaxValue",
	"Labels of a task":                     "claim.MaxLabels",
	"A label's name, of `[a-z][a-z0-9_]*`": "claim.MaxLabelName",
	"A label's value":                      "claim.MaxLabelValue",
	"The payload of a `sqltx` start":       "sqltx.maxPayload",
	"Recorded attempts":                    "claim.MaxAttempts",

	"Operations and messages of a batch":                     "outbox.maxOperations",
	"Size of a batch":                                        "outbox.maxBatchSize",
	"One message (`MaxMessageSize`)":                         "",
	"A message's `TimeToLive`, which starts when it is sent": "~outgoing.maxTimeToLive",

	"Request body": "api.maxBody api.maxBatchBody",
	"Task message, including its payload (`-max-message`)": "orchestrator.DefaultMaxMessage",
	"Payload nesting":                   "message.MaxDepth",
	"`executionId`, of `A-Za-z0-9._:-`": "message.MaxExecutionID execution.maxParentID",
	"Idempotency key":                   "api.maxKey",
	"Items of a batch":                  "api.maxBatch",
	"Tasks of a fan-out":                "execution.MaxChildren",
	"Bodies over 8 KiB in progress (`-max-request-bytes`)": "api.DefaultRequestBytes",
	"`wait`":                            "api.maxWait",
	"Waiting requests (`-max-waiters`)": "catalog.DefaultWaiters",
	"Runs of an execution":              "execution.MaxRuns",
	"Executions in the list's index":    "catalog.maxIndexed",
}

var (
	figureWithUnit = regexp.MustCompile(`(\d+(?:,\d{3})*)(?: (second|minute|hour|day|KiB|MiB))?`)
	figureUnits    = map[string]int64{
		"": 1, "KiB": 1 << 10, "MiB": 1 << 20,
		"second": int64(time.Second), "minute": int64(time.Minute), "hour": int64(time.Hour), "day": int64(24 * time.Hour),
	}
)

// number returns the value of the constant whose full name ends with name, or 0.
func (all constants) number(name string) int64 {
	for full := range all {
		if strings.HasSuffix("/"+full, "/"+name) {
			n, _ := constant.Int64Val(all.value(full))
			return n
		}
	}
	return 0
}

func TestLimits_PageHasTheFiguresOfTheCode(t *testing.T) {
	all, rows := readConstants(t), tableRows(t, "docs/reference/limits.md")
	if len(rows) != len(limitConstants) {
		t.Errorf("the page has %d rows, and limitConstants %d", len(rows), len(limitConstants))
	}
	for _, row := range rows {
		list, known := limitConstants[row[0]]
		names, figures := strings.Fields(list), figureWithUnit.FindAllStringSubmatch(row[1], -1)
		if !known || list != "" && len(names) != len(figures) {
			t.Errorf("%s: name the constant of each of its %d figures in limitConstants", row[0], len(figures))
			continue
		}
		for i, name := range names {
			name, rounded := strings.CutPrefix(name, "~")
			want, unit := all.number(name), figureUnits[figures[i][2]]
			if rounded {
				want -= want % unit
			}
			if n, err := strconv.ParseInt(strings.ReplaceAll(figures[i][1], ",", ""), 10, 64); n*unit != want || err != nil {
				t.Errorf("%s: the page has %s, but %s is %g of that unit", row[0], figures[i][0], name, float64(want)/float64(unit))
			}
		}
	}
}
