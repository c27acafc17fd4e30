# yaml-language-server: $schema=../../handlers.schema.json
# The URL names the resource, so no key is needed. If-None-Match keeps a retry from overwriting
# a later change, and 412 then means "already exists".
# Tested against a local stand-in (make recipes), not against a real service.
- type: profile.create
  request:
    method: PUT
    url: "${API_URL}/profiles/{{ .payload.email }}"
    headers: { If-None-Match: "*" }
    json: '{name: .payload.name}'
  auth: env:API_TOKEN
  idempotency: { honoured: true, scheme: natural, window: 7d }
  response: { success: '.status == 201 or .status == 412' }
