package cosmos

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/core/claim"
)

// labelIndexTrust is how long a search relies on an index of labels that an earlier search has seen. Cosmos DB throttles
// reads of a container's properties at a low rate, whatever its throughput.
const labelIndexTrust = time.Minute

// ClaimsAfter returns a page of the one query for the claims that match, in no order. after is empty for the first page,
// and next is empty after the last. A page may be empty, and a failed request can be repeated. The filter's After must be zero.
func (f Finder) ClaimsAfter(ctx context.Context, filter claim.Filter, after string) (page []claim.Stored, next string, err error) {
	where, err := f.conditionsOf(ctx, filter, func(string) bool { return true })
	if err != nil {
		return nil, "", err
	}
	if !filter.Since.IsZero() {
		where.text += " AND c._ts >= " + where.parameter(filter.Since.Unix())
	}
	if !filter.Until.IsZero() {
		where.text += " AND c._ts <= " + where.parameter(filter.Until.Add(-time.Nanosecond).Unix())
	}
	options := &azcosmos.QueryOptions{PageSizeHint: pageSize, ContinuationToken: nullable.Of(after), QueryParameters: where.parameters}
	page, err = f.claimsPage(ctx, &operation{name: "list tasks"}, "SELECT * FROM c WHERE "+where.text, options)
	return page, nullable.Value(options.ContinuationToken), err
}

// conditions is a WHERE clause, with its parameters.
type conditions struct {
	text       string
	parameters []azcosmos.QueryParameter
}

// parameter adds a parameter, and returns its name.
func (c *conditions) parameter(value any) string {
	name := fmt.Sprintf("@p%d", len(c.parameters))
	c.parameters = append(c.parameters, azcosmos.QueryParameter{Name: name, Value: value})
	return name
}

// in adds the condition that a field has one of the values.
func (c *conditions) in(field string, values ...string) {
	names := make([]string, len(values))
	for i, value := range values {
		names[i] = c.parameter(value)
	}
	if c.text != "" {
		c.text += " AND "
	}
	if len(names) == 1 {
		c.text += field + " = " + names[0]
	} else {
		c.text += field + " IN (" + strings.Join(names, ", ") + ")"
	}
}

// conditionsOf returns the conditions of a filter on labels and status, and those on markers, consumer and type if use accepts
// their index path.
func (f Finder) conditionsOf(ctx context.Context, filter claim.Filter, use func(path string) bool) (where conditions, _ error) {
	if err := filter.Check(); err != nil {
		return where, err
	}
	if len(filter.Labels) > 0 {
		if err := f.requireLabelIndex(ctx); err != nil {
			return where, err
		}
	}
	// Azure documents parameters only as values. Check has limited each name to letters, digits and underscores.
	for _, name := range slices.Sorted(maps.Keys(filter.Labels)) {
		where.in(`c.labels["`+name+`"]`, filter.Labels[name])
	}
	var statuses []string
	for _, status := range claim.Statuses() {
		if len(filter.Statuses) == 0 || slices.Contains(filter.Statuses, status) {
			statuses = append(statuses, string(status))
		}
	}
	if len(filter.Waiting) > 0 || filter.Signal != "" {
		where.in("c.status", string(claim.StatusInProgress))
	}
	where.in("c.status", statuses...)
	if use(pathWaiting) {
		where.text += " AND " + noMarker
		if filter.Signal != "" {
			where.in("c.waiting.reason", claim.WaitSignal, claim.WaitDiscarded)
		} else if w := filter.Waiting; len(w) > 0 && !slices.Contains(w, claim.Running) && !slices.Contains(w, claim.WaitRetrying) { // those two may have no stored reason
			where.in("c.waiting.reason", w...)
		}
	}
	if use(pathConsumer) {
		where.in("c.origin.consumer", filter.Consumer)
	}
	if use(pathTaskType) && len(filter.Types) > 0 {
		where.in("c.taskType", filter.Types...)
	}
	return where, nil
}

// requireLabelIndex returns claim.ErrLabelsNotIndexed unless the claims container indexes labels.
func (f Finder) requireLabelIndex(ctx context.Context) error {
	if seen := f.d.labelIndexSeen.Load(); seen != nil && time.Since(*seen) < labelIndexTrust {
		return nil
	}
	name := f.d.options.Containers.resolve(containerClaims)
	container, err := f.d.readContainer(ctx, name)
	switch {
	case err != nil || container == nil: // the query reports a missing container
		return err
	case !indexes(container, pathLabels):
		return fmt.Errorf("container %s: %w: %s", name, claim.ErrLabelsNotIndexed, changeIndex)
	}
	f.d.labelIndexSeen.Store(new(time.Now()))
	return nil
}
