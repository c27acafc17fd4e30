# yaml-language-server: $schema=../../handlers.schema.json
# The second step uses the first one's result. Each has its own key, and a finished step is not repeated.
# Tested against a local stand-in (make recipes), not against a real service.
- type: account.open
  steps:
    - name: customer
      request: { url: "${API_URL}/customers", json: '{name: .payload.name}' }
      idempotency: { honoured: true }
      response: { success: '.body.id != null' } # the next step needs the id, so a response without it is repeated
      result: /id
    - name: account
      request:
        url: "${API_URL}/customers/{{ .steps.customer.value.id }}/accounts"
        json: '{currency: .payload.currency}'
      idempotency: { honoured: true }
      result: /id
