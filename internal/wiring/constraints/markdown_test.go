package constraints

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// symbolNames replace the symbols of a formula in the documentation.
var symbolNames = map[string]string{
	"ℓ": "`-lease`", "R": "`-renewal`", "m_o": "`-owner-margin`", "m_s": "`-challenger-margin`",
	"w_b": "`-busy-wait`", "T_w": "`-store-timeout`", "T_s": "`-settle-timeout`", "T_p": "`-publish-timeout`",
	"A": "`-max-attempts`", "T_c": "`-keep`", "m_k": "`-key-margin`", "G": "`-grace`",
	"A_u": "`-replay-settle`", "T_send": "`-send-timeout`", "T_relay": "`-relay-age`", "P_relay": "`-relay-period`",
	"X": "`-reconcile-age`", "P": "`-reconcile-period`", "M": "`-max-message`",
	"T_r": "`-keep-receipts`", "T_res": "`-reservation-ttl`", "A_res": "`-reservation-replay-age`", "T_hook": "`-webhook-retry`",

	"L": "lock", "r": "lock renewal interval", "N": "max delivery count", "Q": "message TTL",
	"D": "duplicate detection window", "M_max": "queue's maximum message size",
	"L_ev": "event lock", "N_ev": "event max delivery count", "T_ev": "event TTL",

	"T_call": "call timeout", "W_k": "key window", "B": "longest backoff", "a": "tries", "k": "steps", "V": "result size",
	"T_h": "longest attempt", "S": "retry period", "w_l": "wait for a slot",

	"H_msg": "task lifetime", "A_dl": "maximum replay age", "T_e": "execution retention",
	"X_1": "age at the first resend", "T_x": "reconciler round timeout", "Y": "tolerated outage",
	"T_term": "`terminationGracePeriodSeconds`", "K": "autoscaler cooldown",
	"skew": "Cosmos DB clock skew", "id": "ID length", "suffix": "MessageID suffix length", "Session": "session consistency or stronger",
	"ρ": fmt.Sprintf("clock drift (%d ppm)", maxDriftPPM), "T_sched": "scheduling delay (" + formatDuration(maxStall) + ")",
}

var (
	word    = regexp.MustCompile(`[\p{L}\p{N}_]+`)
	spacing = strings.NewReplacer("·", " × ", "/", " / ")
)

// inWords rewrites a formula with names in place of its symbols.
func inWords(formula string) string {
	return word.ReplaceAllStringFunc(spacing.Replace(formula), func(w string) string {
		if name, ok := symbolNames[w]; ok {
			return name
		}
		return w
	})
}

// documented returns the clause as the documentation shows it.
func (c clause) documented() string {
	text := c.condition + inWords(strings.TrimPrefix(c.formula(), c.condition))
	if c.advisory {
		text += " (advisory)"
	}
	return text
}

// markdown returns the constraints as a list, built from the clauses that Check evaluates.
func markdown() string {
	var out strings.Builder
	all := clauses(Defaults())
	for _, r := range All() {
		var formulas []string
		for _, c := range all {
			if c.id == r.ID {
				formulas = append(formulas, c.documented())
			}
		}
		fmt.Fprintf(&out, "- **%s.** %s\n  - %s\n", r.ID, r.Rule, strings.Join(distinct(formulas), "\n  - "))
	}
	out.WriteString("\nPer-item TTL is a container TTL of −1. The task lifetime ends at `notAfter`. Two durations are derived:\n\n")
	for _, s := range symbols(all) {
		if s.name == "T_h" || s.name == "S" {
			_, formula, _ := strings.Cut(s.meaning, ": ")
			fmt.Fprintf(&out, "- %s = %s\n", symbolNames[s.name], inWords(formula))
		}
	}
	return out.String()
}

// symbols returns the symbols of the clauses in order of first use.
func symbols(all []clause) []symbol {
	var found []symbol
	for _, c := range all {
		for _, s := range slices.Concat(c.left.symbols, c.right.symbols) {
			known := slices.ContainsFunc(found, func(f symbol) bool { return f.name == s.name })
			if s.meaning != "" && !known {
				found = append(found, s)
			}
		}
	}
	return found
}
