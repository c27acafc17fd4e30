package taskfile

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"oneeffect/test/support/prose"
)

var advisedFlag = regexp.MustCompile(`--(skip|accept)-lines ([\d-]+)`)

// Each file has two tasks, and a row that may not be a task, such as a total. The flags that the error suggests
// must work as described.
func TestOpen_RejectsADoubtfulRow(t *testing.T) {
	for text, want := range map[string]string{
		"id,who,net\nP1,Ada,7\nP2,Bo,8\n,,15\n":                   "line 4 & total",
		"id,who,net\nP1,Ada,7\nP2,Bo,8\n,,7.5\n":                  "line 4 & total",
		"id,who,net\nP1,Ada,7\nP2,Bo,8\n,,=SUM(C2:C3)\n":          "line 4 & total",
		"id;net\nP1;1.000,50 €\nP2;2,25 €\nYekun;1.002,75 €\n":    "line 4 & total",
		"id,net\nP1,7\nP2,8\nAverage,7.5\n":                       "line 4 & total",
		"who;net\nAda;7\nBo;8\nSumme:;99\n":                       "line 4 & total",
		"who,net\nAda,7\nBo,8\nTotal (net),15\n":                  "line 4 & total",
		"who\nAda\nBo\nGrand Total\n":                             "line 4 & total",
		"id,who,net\nP1,Ada,7\nSubtotal,,7\nP2,Bo,8\n":            "line 3 & total",
		"id,who\n--,------\nP1,Ada\nP2,Bo\n":                      "line 2 & rule",
		"id\nP1\nP2\n\n(2 rows affected)\n":                       "line 5 & count",
		"id,who\nP1,Ada\nP2,Bo\n,\nFilters: status is open,\n":    "line 5 & footer",
		"who,net\nAda,7\nBo,8\nExported on Monday,\n":             "line 4 & footer",
		"id\nP1\nP2\n2 rows selected.\n":                          "line 4 & footer",
		"id\nP1\nP2\nTotal: 2\n":                                  "line 4 & footer",
		"id,who,weight\n,,kg\nP1,Ada,7\nP2,Bo,8\n":                "line 2 & units",
		"who,area\n-,[m2]\nAda,7\nBo,8\n":                         "line 2 & units",
		"id,net\nNummer,Betrag\nP1,7\nP2,8\n":                     "line 2 & header",
		"orderId,name\nOrder number,Customer\nP1,Ada\nP2,Bo\n":    "line 2 & header",
		"ref,name\nNummer,Kundenname\nP1,Ada\nP2,Bo\n":            "line 2 & header",
		"name,city\nFull name,Home city\nAda,Delft\nBo,Ulm\n":     "line 2 & header",
		"Orders, March\norderId,who\nP1,Ada\nP2,Bo\n":             "line 1 & title & line 2",
		"Open orders\n\norder_id\nP1\nP2\n":                       "line 1 & title & line 3",
		"id,net\n\"order\nnumber\",\"net\namount\"\nP1,7\nP2,8\n": "--skip-lines 2-4",
	} {
		got, err := rows(text, Options{Type: "t"})
		if err == nil || len(got) > 0 || !prose.Names(err.Error(), want) {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
			continue
		}
		flags := advisedFlag.FindAllStringSubmatch(err.Error(), -1)
		skip, accept := Options{Type: "t"}, Options{Type: "t"}
		if len(flags) != 2 || skip.Skip.Set(flags[0][2]) != nil || accept.Accept.Set(flags[1][2]) != nil {
			t.Fatalf("%q: the advice is %v", text, err)
		}
		if got, err := rows(text, skip); err != nil || len(got) != 2 {
			t.Errorf("%q with %s: got %q, %v", text, flags[0][0], got, err)
		}
		if got, err := rows(text, accept); err != nil || len(got) != 3 {
			t.Errorf("%q with %s: got %q, %v", text, flags[1][0], got, err)
		}
	}
}

func TestOpen_RejectsAListWithoutAHeader(t *testing.T) {
	for _, text := range []string{
		"P-9\nP-10\n", "P1\nP2\n", "P-1\n", "17\n18\n", "ada@example.com\nbo@example.com\n", "https://example.com/a\nhttps://example.com/b\n",
		"3f2a9c1e-0b7d-4e55-a1c2-9d8e7f6a5b4c\nc81d4fae-7dec-41d0-a765-00a0c91e6bf6\n", "cus_9s6XKz\ncus_Nb41Qa\n",
	} {
		ids := strings.Fields(text)
		if _, err := rows(text, Options{Type: "t"}); err == nil || !prose.Names(err.Error(), "line 1 & --columns") {
			t.Errorf("%q: got %v", text, err)
		}
		if got, err := rows(text, Options{Type: "t", Columns: []string{"id"}}); err != nil || len(got) != len(ids) || got[0] != `t  {"id":"`+ids[0]+`"}` {
			t.Errorf("%q with --columns: got %q, %v", text, got, err)
		}
		if got, err := rows(text, Options{Type: "t", Accept: Lines{{1, 1}}}); err != nil || len(got) != len(ids)-1 {
			t.Errorf("%q with --accept-lines: got %q, %v", text, got, err)
		}
	}
	if _, err := rows("P-1,P-2,P-3", Options{Type: "t"}); err == nil || !prose.Names(err.Error(), "task & each line") {
		t.Errorf("a list on one line gives %v", err)
	}
}

// warningOf reads text as a task file, checks that the whole text becomes one task's payload, and returns that
// task's warning.
func warningOf(t *testing.T, text string, o Options) string {
	t.Helper()
	var got []Row
	for row, err := range allRows(strings.NewReader(text), o) {
		if got = append(got, row); err != nil || row.Err != nil {
			t.Fatalf("%s: %v, %v", text, err, row.Err)
		}
	}
	if len(got) != 1 || string(got[0].Submission.Payload) != text {
		t.Fatalf("%s: got %+v", text, got)
	}
	return got[0].Warning
}

func TestOpen_WarnsOfAnObjectAroundAList(t *testing.T) {
	const list = `[{"id":1},{"id":2}]`
	for text, want := range map[string]string{
		`{"orders":[{"n":1}]}`: `"orders"`,
		`{"Documents":[{"n":1},{"n":2}],"_count":2,"_rid":"d9RzAJ=="}`: `"Documents"`,
		`{"data":{"shop":{"orders":` + list + `}},"errors":[]}`:        `"data.shop.orders"`,
		`{"data":` + list + `,"has_more":true,"object":"list"}`:        `"data"`,
		`{"hits":{"hits":` + list + `,"total":2},"took":1}`:            `"hits.hits"`,
		`{"links":[{}],"rows":` + list + `,"tags":["a"]}`:              `"rows"`,
		`{"customer":"ACME","lines":` + list + `}`:                     `"lines"`,
		`{"net":{"0":12,"1":13},"ref":{"0":"A1","1":"A2"}}`:            "numbered",
		`{"0":{"ref":"A1"},"1":{"ref":"A2"}}`:                          "numbered",
	} {
		for _, file := range []string{text, strings.Replace(text, "{", "{\n", 1)} {
			if got := warningOf(t, file, Options{Type: "t"}); !strings.Contains(got, want) || !strings.Contains(got, "--accept-lines 1-") {
				t.Errorf("%s: got %q, want %q", file, got, want)
			}
			if got := warningOf(t, file, Options{Type: "t", Accept: Lines{{1, 1}}}); got != "" {
				t.Errorf("%s with --accept-lines: got %q", file, got)
			}
		}
		if got, err := rows(text+"\n"+text, Options{Type: "t"}); err != nil || !slices.Equal(got, []string{"t  " + text, "t  " + text}) {
			t.Errorf("as JSON Lines: got %q, %v", got, err)
		}
	}
}

func TestOpen_AcceptsOneTaskThatHasAList(t *testing.T) {
	const list = `[{"id":1},{"id":2}]`
	for _, text := range []string{
		`{"id":2,"lines":` + list + `}`, `{"ORDERID":"ABC","items":` + list + `}`, `{"_id":"A1","value":` + list + `}`,
		`{"id":1,"order":{"items":` + list + `}}`, `{"order":{"id":"abc","items":` + list + `}}`,
		`{"hasMore":false,"parcels":` + list + `,"shipmentId":"S1"}`, `{"id":"a","seats":{"0":"x","1":"y"}}`,
		`{"ids":[1,2]}`, `{"items":[]}`, `{"quantities":{"101":2,"205":1}}`, `{}`,
	} {
		if got := warningOf(t, text, Options{Type: "t"}); got != "" {
			t.Errorf("%s: got %q", text, got)
		}
	}
	const keyed = `{"hasMore":true,"items":` + list + `,"shop":"north"}`
	if got := warningOf(t, keyed, Options{Type: "t", KeyColumn: "shop"}); got != "" {
		t.Errorf("with --key-column: got %q", got)
	}
}

func TestOpen_ReadsOnePageButNotSeveral(t *testing.T) {
	const page = `{"Count":2,"value":[{"id":1},{"id":2}]}`
	if got, err := rows(page, Options{Type: "t", Split: true}); err != nil || !slices.Equal(got, []string{`t  {"id":1}`, `t  {"id":2}`}) {
		t.Errorf("got %q, %v", got, err)
	}
	if got, _ := rows(page+"\n"+page, Options{Type: "t"}); len(got) != 2 || !strings.Contains(got[1], "--accept-lines 2") {
		t.Errorf("as JSON Lines: got %q", got)
	}
	for _, text := range []string{page, page + "\n" + page} {
		if got, err := rows(text, Options{Type: "t", Accept: Lines{{1, 2}}}); err != nil || len(got) == 0 || got[len(got)-1] != "t  "+page {
			t.Errorf("with --accept-lines: got %q, %v", got, err)
		}
	}
}

func TestOpen_RejectsAHeaderInAnArrayOfArrays(t *testing.T) {
	for _, first := range []string{`["orderId","who"]`, `["ref","net"]`} {
		text := "[\n" + first + `,["P1",7],["P2",8]]`
		if got, err := rows(text, Options{Type: "t"}); err == nil || !prose.Names(err.Error(), "line 2 & --accept-lines 2") {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
		if got, err := rows(text, Options{Type: "t", Accept: Lines{{2, 2}}}); err != nil || len(got) != 3 {
			t.Errorf("%s with --accept-lines: got %q, %v", text, got, err)
		}
	}
	if got, err := rows(`[["orderId","amount"],["A1",12]]`, Options{Type: "t"}); err == nil {
		t.Errorf("a header above one row: got %q", got)
	}
	for _, text := range []string{`[["P1",7],["P2",8]]`, `[["Ada","x"],["Bo","y"]]`, `[["name",true],["size",false]]`, `[["Ada",null],["Bo",8]]`, `[["a","b"],["c",1]]`, `[["name"],"x"]`, `[[],[]]`} {
		if got, err := rows(text, Options{Type: "t"}); err != nil || len(got) != 2 {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
}

func TestOpen_RejectsAnAlignedTable(t *testing.T) {
	for _, text := range []string{" id | net \n P1 |   7\n P2 |   8\n", "| id | net |\n| P1 | 7 |\n| P2 | 8 |\n", "id    net\nP1    7\nP2    8\n"} {
		if got, err := rows(text, Options{Type: "t"}); err == nil || !prose.Names(err.Error(), "line 2 & aligned") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
		if got, err := rows(text, Options{Type: "t", Accept: Lines{{2, 2}}}); err != nil || len(got) != 2 {
			t.Errorf("%q with --accept-lines: got %q, %v", text, got, err)
		}
	}
}

func TestOpen_NamesEveryDecorationAtOnce(t *testing.T) {
	_, err := rows("id,net\n--,---\nP1,7\n\n(1 row affected)\n", Options{Type: "t"})
	if err == nil || !prose.Names(err.Error(), "--skip-lines 2 | --skip-lines 5") {
		t.Errorf("got %v", err)
	}
}

func TestOpen_AcceptsOrdinaryOddities(t *testing.T) {
	for _, text := range []string{
		"id,who,note\n1,Ada,x\n2,Bo,y\n3,Cy,\n", // the last id is the sum of those above, but is not a total
		"id,who,n\nP1,Ada,1\nP2,Bo,1\nP3,,2\n",
		"who,n\nAda,1\nBo,1\nCy,2\n",
		"firm,n\nAda,5\nTotal,7\nBo,1\n",
		"firm,n\nAda,5\nBo,1\nTotal Care,7\n",
		"id,scope,n\nP1,partial,5\nP2,partial,1\nP3,total,6\n",
		"who,age,born\nAda,n/a,unknown\nBo,3,2020\nCy,4,2019\n",
		"who,size\nAda,large\nBo,3\nCy,4\n",
		"who,size\nAda,L\nBo,38\nCy,40\n",
		"address1,address2,sha256\nFlat 2,B4,9f86d0\n",
		"Q1_2030,id\n1234.56,P1\n",
		"who,note\nAda,-\n-,-\n",
		"ref,who\nP1,Ada\nP2,Bo\n,Cy\n",
		"who\nAda\nBo\n",
		"who\nAda\nBo\nCy de Vries\n",
		"who,note\nAda,x\nBo,y\nCy Young,\n",
		"who,note\nAda ,x\nBo,y\n",
		"sku\nWIDGET\nP1\nP2\n",
		"address1,address2\n",
		"name,city\nAda,Mexico City\nBo,Ulm\n",
		"team,room\nTeam Red,Blue room\nTeam Green,Attic room\n",
		"team,room\nTeam Red,Blue room\n",
	} {
		if got, err := rows(text, Options{Type: "t"}); err != nil || len(got) != strings.Count(text, "\n")-1 {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestLines_Set(t *testing.T) {
	var l Lines
	if err := l.Set("2, 7-9,20-"); err != nil || l.String() != "2,7-9,20-" || !l.has(8) || l.has(10) || !l.has(1<<30) {
		t.Errorf("got %v, %v", l, err)
	}
	for _, text := range []string{"", "0", "-3", "9-7", "x", "1-x", "1,,2"} {
		if l.Set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
