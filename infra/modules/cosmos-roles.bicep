// All Cosmos DB role assignments of a deployment.
param accountName string

@description('Objects with principal, role (read, write or register), scope below the account, and a key that names the assignment. Those without a principal are skipped.')
param grants array

resource account 'Microsoft.DocumentDB/databaseAccounts@2024-05-15' existing = {
  name: accountName
}

// A client reads the account's regions first. This role allows that, and no item access.
resource discovery 'Microsoft.DocumentDB/databaseAccounts/sqlRoleDefinitions@2024-05-15' = {
  parent: account
  name: guid(account.id, 'discovery')
  properties: {
    roleName: 'oneeffect discovery'
    type: 'CustomRole'
    assignableScopes: [account.id]
    permissions: [
      { dataActions: ['Microsoft.DocumentDB/databaseAccounts/readMetadata'] }
    ]
  }
}

// This role is for registering in the item ~workers. A role cannot be scoped to one item, so it at least omits
// delete, queries and the change feed.
resource registration 'Microsoft.DocumentDB/databaseAccounts/sqlRoleDefinitions@2024-05-15' = if (!empty(filter(grants, g => g.role == 'register'))) {
  parent: account
  name: guid(account.id, 'registration')
  properties: {
    roleName: 'oneeffect registration'
    type: 'CustomRole'
    assignableScopes: [account.id]
    permissions: [
      { dataActions: map(['read', 'create', 'replace', 'upsert'], a => 'Microsoft.DocumentDB/databaseAccounts/sqlDatabases/containers/items/${a}') }
    ]
  }
  dependsOn: [discovery] // a definition locks the account too
}

var definitions = {
  register: registration.id
  discover: discovery.id
  read: '${account.id}/sqlRoleDefinitions/00000000-0000-0000-0000-000000000001'
  write: '${account.id}/sqlRoleDefinitions/00000000-0000-0000-0000-000000000002'
}
var requested = filter(grants, g => !empty(g.principal))
var principals = union(map(requested, g => g.principal), [])
var assigned = concat(map(principals, p => { principal: p, role: 'discover', scope: '', key: 'discovery' }), requested)

// Each assignment locks the account. A parallel one fails with 412.
@batchSize(1)
resource assignments 'Microsoft.DocumentDB/databaseAccounts/sqlRoleAssignments@2024-05-15' = [for g in assigned: {
  parent: account
  name: guid(account.id, g.principal, g.key)
  properties: { principalId: g.principal, roleDefinitionId: definitions[g.role], scope: '${account.id}${g.scope}' }
}]
