// Reads a JSON array of {scope, text} from standard input, and prints an array with the diagnostics of each query.
require("@kusto/language-service-next/bridge.min.js");
require("@kusto/language-service-next/Kusto.Language.Bridge.min.js");

const { GlobalState, KustoCode, Symbols } = Kusto.Language;

// The tables of each scope, with the columns that our queries use. Take a further column and its type from
// https://learn.microsoft.com/azure/azure-monitor/reference/tables/appmetrics and the pages beside it.
const scopes = {
  workspace: database(
    "TimeGenerated: datetime, Name: string, Properties: dynamic, ItemCount: int, OperationId: string, AppRoleName: string, AppRoleInstance: string",
    { AppMetrics: "Sum: real", AppRequests: "DurationMs: real, Success: bool", AppTraces: "Message: string" },
  ),
  insights: database(
    "timestamp: datetime, customDimensions: dynamic, operation_Id: string, operation_ParentId: string, cloud_RoleName: string, cloud_RoleInstance: string",
    {
      customMetrics: "name: string, value: real, valueCount: int, valueMax: real",
      dependencies: "name: string, resultCode: string, duration: real, type: string",
      exceptions: "message: string, severityLevel: int, type: string",
      requests: "name: string, resultCode: string, duration: real",
      traces: "message: string, severityLevel: int",
    },
  ),
};

function database(shared, tables) {
  const symbols = Object.entries(tables).map(([name, own]) => Symbols.TableSymbol.From(`(${shared}, ${own})`).WithName(name));
  return GlobalState.Default.WithDatabase(new Symbols.DatabaseSymbol.ctor("logs", symbols));
}

function diagnose({ scope, text }) {
  const diagnostics = KustoCode.ParseAndAnalyze(text, scopes[scope]).GetDiagnostics();
  return Bridge.toArray(diagnostics).map((d) => `${d.Code} at character ${d.Start}: ${d.Message}`);
}

require("node:stream/consumers").json(process.stdin).then((queries) => console.log(JSON.stringify(queries.map(diagnose))));
