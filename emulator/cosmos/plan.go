package cosmos

import (
	"net/http"
	"slices"
)

// This file decides which queries the gateway serves. It serves any query within one logical partition.
// Across partitions, it serves only filters and projections. ORDER BY, aggregates and the like need a query
// engine in the client, so the gateway rejects them and attaches a query plan (see queryplan.go). The Go SDK
// has no query engine.

// gatewayRefusal is Azure's exact message. Clients and users search for this text.
const gatewayRefusal = "The provided cross partition query can not be directly served by the gateway. " +
	"This is a first chance (internal) exception that all newer clients will know how to handle gracefully. " +
	"This exception is traced, but unless you see it bubble up as an exception (which only happens on older SDK clients), then you can safely ignore this message."

const crossPartitionDisabled = "Cross partition query is required but disabled. Please set x-ms-documentdb-query-enablecrosspartition to true, " +
	"specify x-ms-documentdb-partitionkey, or revise your query to avoid this exception."

// spans reports whether the query needs more than filters and projections, so that the results of several
// partitions would have to be merged.
func (s *selection) spans() bool {
	return len(s.orderBy) > 0 || len(s.aggregates) > 0 || len(s.groupBy) > 0 || s.distinct || s.top >= 0 || s.offset >= 0
}

// gateway returns the gateway's error for a query that it cannot serve, or nil. The arguments state whether the
// query is confined to one partition, and whether the request has enabled cross-partition queries.
func (s *selection) gateway(confined, enabled bool) *failure {
	switch {
	case confined:
		return nil
	case !enabled:
		return badRequest("%s", crossPartitionDisabled)
	case s.spans():
		return &failure{http.StatusBadRequest, crossPartitionQuery, gatewayRefusal}
	}
	return nil
}

// confinement returns the partition key if the WHERE clause fixes all of its components, and nil otherwise.
func (s *selection) confinement(key keyDefinition) partitionKey {
	if found := s.demandedKey(key); !slices.ContainsFunc(found, isUndefined) {
		return found
	}
	return nil
}

// demandedKey returns the value that the WHERE clause requires for each partition key component, or undefined
// where it requires none.
func (s *selection) demandedKey(key keyDefinition) partitionKey {
	found := make(partitionKey, len(key.paths))
	for i := range found {
		found[i] = undefined{}
	}
	if s.where == nil || len(s.from) == 0 || s.from[0].path != nil || s.from[0].query != nil {
		return found
	}
	demands(s.where, func(e expression, v value) {
		alias, path, ok := pathOf(e)
		if !ok || alias != s.from[0].alias {
			return
		}
		for i, want := range key.paths {
			if slices.Equal(path, want) {
				found[i] = v
			}
		}
	})
	return found
}

// demands calls demand for each condition such as c.pk = 'a' that every matching item must meet. It may report two
// values for one path, as in c.pk = 'a' AND c.pk = 'b'. No item matches then, so the caller may use either value.
func demands(where expression, demand func(e expression, v value)) {
	switch e := where.(type) {
	case infix:
		switch e.operator {
		case "AND":
			demands(e.left, demand)
			demands(e.right, demand)
		case "=":
			if l, ok := e.right.(literal); ok && isPrimitive(l.v) {
				demand(e.left, l.v)
			}
			if l, ok := e.left.(literal); ok && isPrimitive(l.v) {
				demand(e.right, l.v)
			}
		}
	case membership:
		if l, ok := e.list[0].(literal); ok && len(e.list) == 1 && isPrimitive(l.v) {
			demand(e.of, l.v)
		}
	case invocation:
		if e.name == "IS_NULL" {
			demand(e.arguments[0], nil)
		}
	}
}

// indexed rejects an ORDER BY that the container's indexing policy cannot serve.
func (s *selection) indexed(set settings) *failure {
	var keys []compositePath
	for _, o := range s.orderBy {
		_, path, _ := pathOf(o.by)
		if _, above, ok := pathOf(s.from[0].path); ok {
			path = append(above, path...)
		}
		if !set.indexes(path) {
			return badRequest("The index path corresponding to the specified order-by item is excluded.")
		}
		keys = append(keys, compositePath{joinPath(path), o.descending})
	}
	if len(keys) < 2 {
		return nil
	}
	for _, index := range set.composites {
		if fits(keys, index, false) || fits(keys, index, true) {
			return nil
		}
	}
	return badRequest("The order by query does not have a corresponding composite index that it can be served from.")
}

// fits reports whether the ORDER BY keys match a composite index. An index also serves the order with every
// direction reversed.
func fits(keys, index []compositePath, reversed bool) bool {
	return slices.EqualFunc(keys, index, func(k, i compositePath) bool {
		path, ok := parsePath(i.path)
		return ok && k.path == joinPath(path) && k.descending == (i.descending != reversed)
	})
}

func joinPath(path []string) string {
	text := ""
	for _, name := range path {
		text += "/" + string(appendText(nil, name))
	}
	return text
}
