# yaml-language-server: $schema=handlers.schema.json
#
# One entry per task type. docs/reference/yaml-handlers.md describes every field, and
# examples/recipes has entries for real APIs. ${NAME} in any value is an environment
# variable, which must be set.

# A CRM that deduplicates by key. After a timeout, a lost connection or a crash, a
# worker repeats the call with the same key.
- type: customer.create
  request:
    method: POST                        # the default
    url: "${CRM_URL}/customers"
    timeout: 20s                        # one call, including its response
  idempotency:
    honoured: true                      # only if a repeated key has no second effect
    header: Idempotency-Key             # the default; carries the execution id
    form: bare                          # or quoted, or uuid
    window: 24h                         # how long the downstream retains the key
    inProgress: 409                     # the first call is still running: wait
    replayedHeader: Idempotent-Replayed # marks a stored response: a stored failure is final
  auth: none                            # or env:NAME, file:PATH, entra:SCOPE, basic, oauth2
  result: /id                           # the result's reference, if there is no Location header
  retry:
    backoff: 2s..5m                     # with the default of 50 attempts, over 3 hours of unknown outcomes

# A print shop that ignores keys. The call is never repeated: its first failure
# dead-letters the task, and an operator checks whether the letter was printed.
- type: letter.print
  request:
    url: "${PRINT_URL}/letters"
    timeout: 20s
  idempotency:
    honoured: false
  result: /id

# A task can have several steps, each with its own key (<execution>/<step>). A
# finished step is not repeated.
#
# - type: customer.welcome
#   steps:
#     - name: customer
#       request: { url: "${CRM_URL}/customers" }
#       idempotency: { honoured: true }
#       result: /id
#     - name: letter
#       request: { url: "${PRINT_URL}/letters", results: true } # {"payload":…, "results":{"customer":{"resultRef":…}}}
#       idempotency: { honoured: false }
#       result: /id
