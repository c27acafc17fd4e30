package horizon

import (
	"fmt"
	"slices"
	"strings"
)

// markdown returns the constraints as a table, built from the clauses that Check evaluates.
func markdown() string {
	var out strings.Builder
	all := clauses(Defaults())
	out.WriteString("| ID | Rule | Formula |\n|---|---|---|\n")
	for _, r := range Relations() {
		var formulas []string
		for _, c := range all {
			if c.relation == r.Name && c.advisory {
				formulas = append(formulas, c.formula()+" (advisory)")
			} else if c.relation == r.Name {
				formulas = append(formulas, c.formula())
			}
		}
		fmt.Fprintf(&out, "| %s | %s | %s |\n", r.Name, r.Words, strings.Join(distinct(formulas), "<br>"))
	}
	out.WriteString("\n| Symbol | Meaning |\n|---|---|\n")
	for _, s := range symbols(all) {
		fmt.Fprintf(&out, "| %s | %s |\n", s.sign, s.meaning)
	}
	fmt.Fprintf(&out, "| ρ | maximum clock drift: %d ppm |\n", Drift)
	fmt.Fprintf(&out, "| T_sched | maximum scheduling delay: %s |\n", short(Stall))
	return out.String()
}

// symbols lists those of the clauses, in the order of their first use.
func symbols(all []clause) []symbol {
	var found []symbol
	for _, c := range all {
		for _, s := range slices.Concat(c.left.symbols, c.right.symbols) {
			known := slices.ContainsFunc(found, func(f symbol) bool { return f.sign == s.sign })
			if s.meaning != "" && !known {
				found = append(found, s)
			}
		}
	}
	return found
}
