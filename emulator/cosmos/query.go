package cosmos

import (
	"encoding/base64"
	"fmt"
	"iter"
	"net/http"
	"strconv"
)

const (
	defaultPage = 100
	dynamicPage = 1000    // page size for x-ms-max-item-count: -1
	maxPage     = 4 << 20 // bytes
)

// querySpec is a parsed query request.
type querySpec struct {
	text       string
	parameters map[string]value
	selection  *selection
	ranged     bool // the request names a partition key range, so the client merges partitions itself
}

// readQuery parses a query request. A GET of a feed is treated as SELECT * FROM c.
func (c *call) readQuery() (querySpec, *failure) {
	if c.request.Method == http.MethodGet {
		spec := querySpec{text: "SELECT * FROM c"}
		spec.selection, _ = parseQuery(spec.text, nil)
		return spec, nil
	}
	if c.request.Method != http.MethodPost {
		return querySpec{}, notAllowed(c)
	}
	body, err := parseObject(c.body)
	if err != nil {
		return querySpec{}, badRequest("The query is not a JSON object: %s.", err)
	}
	spec := querySpec{parameters: map[string]value{}, ranged: c.header("X-Ms-Documentdb-Partitionkeyrangeid") != ""}
	for _, m := range body.members {
		switch m.name {
		case "query":
			text, ok := m.value.(string)
			if !ok {
				return spec, badRequest("The query is %s, want a string.", kindName(m.value))
			}
			spec.text = text
		case "parameters":
			if f := spec.readParameters(m.value); f != nil {
				return spec, f
			}
		default:
			return spec, badRequest("The query has an unknown field %q.", m.name)
		}
	}
	if spec.text == "" {
		return spec, badRequest("The query is missing.")
	}
	if spec.selection, err = parseQuery(spec.text, spec.parameters); err != nil {
		return spec, queryFailure(err)
	}
	return spec, nil
}

func (q *querySpec) readParameters(v value) *failure {
	if v == nil {
		return nil
	}
	list, ok := v.([]any)
	if !ok {
		return badRequest("The parameters are %s, want an array.", kindName(v))
	}
	for _, p := range list {
		o, ok := p.(*object)
		if !ok {
			return badRequest("A parameter is %s, want an object with name and value.", kindName(p))
		}
		name := o.text("name")
		if len(name) < 2 || name[0] != '@' {
			return badRequest("The parameter name %q does not start with @.", name)
		}
		if _, twice := q.parameters[name]; twice {
			return badRequest("The parameter %s is given more than once.", name)
		}
		q.parameters[name], ok = o.get("value")
		if !ok {
			return badRequest("The parameter %s has no value.", name)
		}
	}
	return nil
}

// pageSize returns the maximum number of results per page, from x-ms-max-item-count.
func (c *call) pageSize() (int, *failure) {
	text := c.header("X-Ms-Max-Item-Count")
	if text == "" {
		return defaultPage, nil
	}
	n, err := strconv.Atoi(text)
	switch {
	case err != nil || n < -1 || n == 0:
		return 0, badRequest("x-ms-max-item-count %q is neither -1 nor a positive number.", text)
	case n == -1:
		return dynamicPage, nil
	}
	return min(n, dynamicPage), nil
}

// serveQuery serves one page of a query over items.
func (s *Server) serveQuery(c *call) reply {
	spec, f := c.readQuery()
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	if isTrue(c.header("X-Ms-Cosmos-Is-Query-Plan-Request")) {
		return s.servePlan(c, spec)
	}
	size, f := c.pageSize()
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	k, ranged, f := s.queried(c, spec)
	if f != nil {
		rep := reply{failure: f}
		if k.rid != "" {
			rep.session = k.session
		}
		if f.substatus == crossPartitionQuery {
			rep.plan = spec.planOrNone(k.key)
		}
		return s.record(c, rep)
	}
	// From here on the snapshot is read without the store's lock.
	at, f := parseContinuation(c.header("X-Ms-Continuation"), k.rid, spec, c.header("X-Ms-Documentdb-Partitionkey"))
	if f != nil {
		return s.record(c, reply{failure: f, session: k.session})
	}
	if k.across != nil && c.header("X-Ms-Continuation") == "" {
		at.within = &k.across[0]
	}
	ranged = ranged.in(at.within)
	if s.hub.Off("cosmos.continuation") {
		at.ordinal = ranged.ordinalOf(at.taken) // simulated bug: resume by count instead of position
	}
	page, f := spec.selection.page(ranged, size, at, s.hub.Now())
	if f != nil {
		return s.record(c, reply{failure: f, session: k.session})
	}
	// If this physical partition is finished, the next page starts at the next partition. A page never spans
	// partitions, so even an empty page can have a continuation token.
	if !page.next.more && k.across != nil && at.within != nil && at.within.Max < hashSpace {
		page.next = continuation{bound: at.bound, more: true, within: rangeAt(k.across, at.within.Max)}
	}
	token, f := page.next.sizedToken(c.header("X-Ms-Documentdb-Responsecontinuationtokenlimitinkb"))
	if f != nil {
		return s.record(c, reply{failure: f, session: k.session})
	}
	rep := reply{
		status: http.StatusOK, body: feedText(k.rid, "Documents", page.results), session: k.session,
		continuation: token, extra: map[string]string{"x-ms-item-count": strconv.Itoa(len(page.results))},
	}
	rep.charge, rep.examined = s.queryCharge(page), page.examined
	if isTrue(c.header("X-Ms-Documentdb-Populatequerymetrics")) {
		rep.extra["x-ms-documentdb-query-metrics"] = fmt.Sprintf(
			"totalExecutionTimeInMs=0.10;queryCompileTimeInMs=0.05;queryLogicalPlanBuildTimeInMs=0.01;queryPhysicalPlanBuildTimeInMs=0.01;"+
				"queryOptimizationTimeInMs=0.00;VMExecutionTimeInMs=0.02;indexLookupTimeInMs=0.00;documentLoadTimeInMs=0.01;systemFunctionExecuteTimeInMs=0.00;"+
				"userFunctionExecuteTimeInMs=0.00;retrievedDocumentCount=%d;retrievedDocumentSize=%d;outputDocumentCount=%d;outputDocumentSize=%d;writeOutputTimeInMs=0.00;indexUtilizationRatio=1.00",
			page.examined, len(rep.body), len(page.results), len(rep.body))
	}
	if isTrue(c.header("X-Ms-Cosmos-Populateindexmetrics")) {
		rep.extra["x-ms-cosmos-index-utilization"] = base64.StdEncoding.EncodeToString(
			[]byte(`{"UtilizedSingleIndexes":[],"PotentialSingleIndexes":[],"UtilizedCompositeIndexes":[],"PotentialCompositeIndexes":[]}`))
	}
	return s.record(c, rep)
}

// seen holds the container state that a query needs after the store's lock is released.
type seen struct {
	rid     string
	session string
	key     keyDefinition
	across  []keyRange // physical partitions to read one after another; nil if there is only one
}

// queried checks that the gateway can serve the query, and takes a snapshot of the items in its scope.
func (s *Server) queried(c *call, spec querySpec) (seen, items, *failure) {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	k, f := s.store.find(c.target)
	if f != nil {
		return seen{}, nil, f
	}
	what := seen{rid: k.rid, session: k.sessionToken(), key: k.settings.key}
	key, f := k.settings.key.parse(c.header("X-Ms-Documentdb-Partitionkey"))
	if f != nil {
		return what, nil, f
	}
	if key == nil {
		key = spec.selection.confinement(k.settings.key)
	}
	physical, f := k.requestedRange(c, key)
	if f == nil {
		k, f = s.readable(k, c, physical)
	}
	if f != nil {
		return what, nil, f
	}
	what.session = k.sessionTokenOf(physical)
	if physical == nil && len(k.ranges) > 1 && len(spec.selection.from) > 0 && !s.hub.Off("cosmos.gateway") {
		what.across = k.ranges
	}
	enabled := isTrue(c.header("X-Ms-Documentdb-Query-Enablecrosspartition")) || c.request.Method == http.MethodGet
	if !s.hub.Off("cosmos.gateway") {
		f = spec.selection.gateway(key != nil || spec.ranged, enabled)
	}
	if f == nil {
		f = spec.selection.indexed(k.settings)
	}
	if f != nil {
		return what, nil, f
	}
	between, f := c.effectiveRange(k.settings.key)
	if f != nil {
		return what, nil, f
	}
	all := k.scope(key, s.clock("cosmos.ttl-query"), spec.selection.bounds())
	return what, all.in(physical).within(between, k.settings.key), nil
}

func goneRange(id string) *failure {
	return &failure{http.StatusGone, rangeGone, fmt.Sprintf("The requested partition key range %q does not exist.", id)}
}

// listed serves a query over databases, containers or offers.
func (s *Server) listed(c *call, name string, bodiesOf func(*call) (string, []*object, *failure)) reply {
	spec, f := c.readQuery()
	size, f2 := c.pageSize()
	if f == nil {
		f = f2
	}
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	s.store.mu.Lock()
	rid, bodies, f := bodiesOf(c)
	s.store.mu.Unlock()
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	list := newSequence(byAge)
	for i, body := range bodies {
		list.put(&document{ordinal: uint64(i) + 1, text: appendValue(nil, body)})
	}
	all := func(after uint64) iter.Seq[*document] { return list.from(&document{ordinal: after + 1}) }
	at, f := parseContinuation(c.header("X-Ms-Continuation"), rid+name, spec, "")
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	page, f := spec.selection.page(all, size, at, s.hub.Now())
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	// If all the listed resources fit on this page, return no continuation token. A scan of items, in contrast,
	// follows a full last page with an empty one.
	if len(page.results) == len(bodies) {
		page.next = continuation{}
	}
	rep := reply{status: http.StatusOK, body: feedText(rid, name, page.results), continuation: page.next.token()}
	rep.charge, rep.examined = s.queryCharge(page), page.examined
	return s.record(c, rep)
}
