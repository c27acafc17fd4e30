# yaml-language-server: $schema=../../handlers.schema.json
# Azure Communication Services tracks a repeatable request for only 5 minutes, so use a short lock.
# https://learn.microsoft.com/en-us/rest/api/communication/repeatable-requests
# Tested against a local stand-in (make recipes), not against a real service.
- type: email.send
  request:
    url: "${ACS_URL}/emails:send?api-version=2023-03-31"
    json: |
      {senderAddress: "${ACS_SENDER}", recipients: {to: [{address: .payload.email}]},
       content: {subject: "Welcome", plainText: "Hello, \(.payload.name)"}}
  auth: # with a managed identity: entra:https://communication.azure.com/.default
    oauth2: { tokenUrl: "${TOKEN_URL}", clientId: "${CLIENT_ID}", clientSecret: "${CLIENT_SECRET}", scopes: ["https://communication.azure.com/.default"] }
  idempotency: { honoured: true, scheme: repeatability, window: 5m, inProgress: 409 }
  poll:
    done: '.body.status == "Succeeded"'
    failed: '.body.status | IN("Failed", "Canceled")'
  result: /id
