// Package evidence records what a test run did and did not demonstrate, in a form that
// a third party can verify.
//
//	probe, crash test, preflight ──Append──▶ records.jsonl ──Close──▶ manifest.json (head)
//	                                              │
//	                            Verify, offline ◀─┴─▶ page
//
// The record is the Idempotent Event Receipt Record, version 1. It has ten fields:
// event key, business entity, version, delivery attempt, receipt state, side effect,
// duplicate decision, ordering decision, evidence, residual risk. The evidence field
// separates statements from Microsoft's documentation, observations and inferences.
//
//	V1  A record that lacks any of the ten fields is EVIDENCE_INCOMPLETE. It is not
//	    appended, and a file that contains one fails verification.
//	V2  A record's class is computed from its observations, on append and again on
//	    verification. The caller cannot set it.
//	V3  A record contains its own hash and the previous record's, over canonical JSON
//	    (RFC 8785). Any modification, omission or reordering is detected.
//	V4  The hash chain does not prove authorship: anyone who can write the file can
//	    recompute it. The head hash is therefore returned to the caller and stored in a
//	    manifest, and verification requires one of the two.
//	V5  A run has one writer and its own, newly created directory.
//	V6  A probe run includes every probe, each with the fixtures that Cases lists for it.
//	V7  A cited documentation page whose review date has passed produces a notice. It never
//	    changes the verification result.
//	V8  Evidence is invalid if a preflight check of the same run fails. Verification then
//	    fails and names the check. The report page shows this first and draws no
//	    conclusion.
//
// A run without a preflight (--preflight=false) states that in its report.
//
// make evidence runs on Azure if ONEEFFECT_TASKCTL_COSMOS_ENDPOINT and
// ONEEFFECT_TASKCTL_SERVICEBUS_NAMESPACE are set. bin/local evidence -entra uses TLS and a
// managed identity on the emulators.
package evidence
