# yaml-language-server: $schema=../../handlers.schema.json
# A backend that ignores keys, behind Azure API Management. The call is made at most once, and
# lookup finds its effect after a lost response. An exhausted quota is a 403 with Retry-After:
# https://learn.microsoft.com/en-us/azure/api-management/quota-policy
# Tested against a local stand-in (make recipes), not against a real service.
- type: ticket.open
  request:
    url: "${APIM_URL}/support/tickets"
    headers: { Ocp-Apim-Subscription-Key: "${APIM_SUBSCRIPTION_KEY}" }
    json: '{subject: .payload.name, reference: .id}'
  idempotency: { honoured: false }
  response: { throttled: '.status == 403 and .headers["retry-after"] != null' } # dead-letters this task, pauses the rest
  result: /id
  lookup:
    url: "${APIM_URL}/support/tickets?reference={{ .id }}"
    found: '.body.items | length > 0'
    result: /items/0/id
  limits: { rate: 20/s }
