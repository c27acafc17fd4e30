// Live updates. Data from the server is inserted only as text, never as markup.
"use strict";

// The pages "Sources" and a source's overview have no event stream. Each reloads at the interval that the server has set, but only while it is
// visible and a reload would not disturb the user.
(() => {
  const interval = Number(document.querySelector("[data-refresh]")?.dataset.refresh);
  if (!interval) return;
  const inUse = () => document.activeElement?.closest("main :is(form, a)") || document.querySelector("details[open]") || !getSelection().isCollapsed ||
    [...document.querySelectorAll("input")].some((i) => i.value !== i.defaultValue);
  let leaving = false; // a reload would cancel the navigation to a slow page
  addEventListener("beforeunload", () => { leaving = true; });
  addEventListener("pageshow", () => { leaving = false; });
  setInterval(() => { if (!document.hidden && !leaving && !inUse()) location.reload(); }, interval);
})();

(() => {
  const indicator = document.getElementById("live");
  const list = document.querySelector("#executions[data-list=newest]");
  const changed = document.getElementById("changed");
  if (!indicator || !(list || changed)) return;
  const maxRows = 200;
  let lastEventId = document.body.dataset.live, stream = null, reloadTimer = 0;

  function setStatus(text, on) {
    if (indicator.textContent !== text) indicator.textContent = text;
    indicator.classList.toggle("on", on);
  }

  // A reload would discard what the user is typing.
  function isEditing() {
    return document.activeElement?.closest("form") ||
      [...document.querySelectorAll("form.act :is(input:not([type=hidden]), textarea)")].some((i) => i.value !== i.defaultValue && i.type !== "checkbox" || i.checked !== i.defaultChecked);
  }

  function reload() {
    if (isEditing()) {
      if (changed) changed.hidden = false; else setStatus("out of date: reload", true);
    } else if (!reloadTimer) {
      reloadTimer = setTimeout(() => location.reload(), performance.now() < 5000 ? 3000 : 100);
    }
  }

  function matchesFilter(e) {
    const states = [...document.querySelectorAll("input[name=status][checked]")].map((i) => i.value);
    const type = list.dataset.type, text = list.dataset.text;
    return (!states.length || states.includes(e.status)) && (!type || e.type === type) &&
      (!text || [e.key ?? "", e.executionId, e.type, e.reason ?? ""].some((s) => s.includes(text)));
  }

  function formatTime(t) { return t ? new Date(t).toISOString().slice(0, 19).replace("T", " ") : ""; }

  function duration(e) {
    const ms = Date.parse(e.endedAt) - Date.parse(e.runAt ?? e.createdAt);
    return ms > 0 ? (ms < 1000 ? ms + "ms" : ms / 1000 + "s") : "";
  }

  function cell(name, text) {
    const c = document.createElement(name);
    c.textContent = text ?? "";
    return c;
  }

  function row(e) {
    const r = document.createElement("tr");
    r.dataset.id = e.executionId;
    r.dataset.created = e.createdAt;
    r.className = "new";
    const head = cell("th"), link = cell("a", e.key ?? e.executionId), state = cell("td"), badge = cell("span", e.status), run = cell("td", e.run);
    head.scope = "row";
    link.href = "/executions/" + encodeURIComponent(e.executionId);
    link.className = "key";
    head.append(link);
    badge.className = "status " + e.status.toLowerCase();
    state.append(badge);
    r.append(head, state, cell("td", e.type), run, cell("td", formatTime(e.createdAt)), cell("td", duration(e)), cell("td"), cell("td", e.reason));
    return r;
  }

  function upsertRow(e) {
    const body = list.tBodies[0], rows = [...body.rows];
    const old = rows.find((r) => r.dataset.id === e.executionId);
    if (old) e.key ??= old.querySelector("a").textContent; // an update may lack the key that a search has shown
    if (!matchesFilter(e)) { old?.remove(); return; }
    const fresh = row(e);
    if (old) {
      const hadFocus = old.contains(document.activeElement);
      old.replaceWith(fresh);
      if (hadFocus) fresh.querySelector("a").focus();
      return;
    }
    const created = Date.parse(e.createdAt);
    const next = rows.find((r) => Date.parse(r.dataset.created) <= created);
    if (!next && rows.length >= 50) return; // older than every row on this page
    body.insertBefore(fresh, next ?? null);
    while (body.rows.length > maxRows) body.lastElementChild.remove();
  }

  function open() {
    if (stream || document.hidden) return;
    stream = new EventSource("/live?after=" + encodeURIComponent(lastEventId));
    stream.onopen = () => setStatus("live", true);
    stream.onerror = () => {
      setStatus("disconnected", false);
      if (stream.readyState === EventSource.CLOSED) { stream = null; setTimeout(open, 30000); }
    };
    stream.addEventListener("changed", (m) => {
      lastEventId = m.lastEventId;
      const all = JSON.parse(m.data);
      if (changed && all.some((e) => e.executionId === changed.dataset.id)) reload();
      if (list) {
        all.forEach(upsertRow);
        document.getElementById("none").hidden = list.tBodies[0].rows.length > 0;
      }
    });
    stream.addEventListener("missed", (m) => { lastEventId = m.lastEventId; reload(); });
  }

  function close() { stream?.close(); stream = null; }

  document.addEventListener("visibilitychange", () => document.hidden ? close() : open());
  addEventListener("pagehide", close);
  addEventListener("pageshow", open);
  open();
})();
