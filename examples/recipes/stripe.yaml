# yaml-language-server: $schema=../../handlers.schema.json
# Stripe retains a key for at least 24 hours, and replays the first response, even a 500.
# https://docs.stripe.com/api/idempotent_requests
# The request is checked against openapi/spec3.yaml in https://github.com/stripe/openapi
# Tested against a local stand-in (make recipes), not against a real service.
- type: stripe.customer
  request:
    url: "${STRIPE_URL}/v1/customers" # https://api.stripe.com
    form: '{email: .payload.email, name: .payload.name, metadata: {execution: .id}}'
  auth: { basic: { username: "${STRIPE_SECRET_KEY}" } }
  idempotency:
    honoured: true
    window: 24h
    inProgress: 409
    replayedHeader: Idempotent-Replayed
  result: /id
