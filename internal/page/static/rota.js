// The pages work without this script. It shows what is new without a reload, filters while one types, and puts the cursor into the filter by Ctrl+K.
"use strict";
(() => {
  const find = (selector, root = document) => root.querySelector(selector);
  const live = find("#live"), query = find("#q");

  // A session changes something only with the secret "tab" in the address. A bookmark has none, so it is taken from the browser's storage, which other
  // ports of this host cannot read.
  const {tab, live: changes, onlyReads} = document.body.dataset;
  try {
    const name = "rota " + new URL(changes, location.href).pathname, here = new URL(location.href), kept = localStorage.getItem(name);
    if (tab) localStorage.setItem(name, tab);
    if (onlyReads != null && kept && kept != here.searchParams.get("tab")) {
      here.searchParams.set("tab", kept);
      return location.replace(here);
    }
  } catch {} // storage may be forbidden

  // The server cannot know the time zone of the browser, so the script offers it.
  const zone = find("#zone [name=zone]"), ownZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (zone && ownZone && zone.defaultValue != ownZone) {
    const button = find("#own-zone");
    button.textContent = "Use " + ownZone;
    button.hidden = false;
    button.addEventListener("click", () => { zone.value = ownZone; });
  }

  // The command below a preview follows the fields of its form.
  const shellWord = text => /^[\w.:/@%+=-]+$/.test(text) ? text : "'" + text.replaceAll("'", "'\\''") + "'";
  for (const word of document.querySelectorAll(".preview [data-field]")) {
    const field = find(`.preview [name=${word.dataset.field}]`);
    const placeholder = word.textContent;
    const update = () => { word.textContent = shellWord(field.value.trim() || placeholder); };
    field.addEventListener("input", update);
    addEventListener("pageshow", update); // by then the browser has restored what was typed before
  }

  // A part in which somebody types or has chosen something is left alone, and so is a refused form with its reason.
  const inUse = part => part.contains(document.activeElement) && document.activeElement !== document.body ||
    part.querySelector("details[open]") ||
    [...part.querySelectorAll("[name=reason]")].some(i => i.value) ||
    [...part.querySelectorAll("input:not([type=hidden]),select")].some(i => i.type == "checkbox" ? i.checked != i.defaultChecked :
      i.options ? [...i.options].some(o => o.selected != o.defaultSelected && o.index) : i.value != i.defaultValue);

  const show = async () => {
    const answer = await fetch(location.href, {headers: {Accept: "text/html", "Rota-Update": "1"}, redirect: "manual"});
    // The session is over. A proxy's login page is on another site, to which only the browser itself may follow.
    if (answer.type == "opaqueredirect") return location.replace(location.href.split("#")[0]);
    const next = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (!find("main", next)) throw new Error("no page");
    const old = [...document.querySelectorAll("[data-part]")], parts = [...next.querySelectorAll("[data-part]")];
    if (old.map(p => p.id).join() != parts.map(p => p.id).join() && !inUse(find("main")) && !find(".preview")) { // there are other parts than before
      find("main").replaceWith(find("main", next));
    } else {
      for (const part of old) {
        const p = next.getElementById(part.id);
        if (!p || part.outerHTML == p.outerHTML || inUse(part)) continue;
        part.className = p.className;
        part.replaceChildren(...p.childNodes); // screen readers announce new content, but not a new headline element
      }
    }
    const at = find("#at", next);
    if (at && find("#at")) find("#at").replaceWith(at);
    document.title = next.title;
    const icon = find("link[rel=icon]", next);
    if (icon) find("link[rel=icon]").href = icon.getAttribute("href");
  };

  let running = false, again = false;
  const lost = find("#lost");
  const refresh = async () => {
    if (running) { again = true; return; }
    running = true;
    do {
      again = false;
      try { await show(); lost.hidden = true; } catch { lost.hidden = false; document.title = "No answer – rota"; } // the stream tells when the server is back
    } while (again);
    running = false;
  };

  document.addEventListener("keydown", e => {
    if (query && e.key == "k" && (e.ctrlKey || e.metaKey)) { e.preventDefault(); find("#q").focus(); }
  });

  let typing = 0;
  document.addEventListener("input", e => {
    if (e.target.id != "q") return;
    clearTimeout(typing);
    typing = setTimeout(() => {
      const to = new URL(location.href);
      to.searchParams.delete("after");
      to.searchParams.delete("before");
      if (e.target.value) to.searchParams.set("q", e.target.value); else to.searchParams.delete("q");
      history.replaceState(null, "", to);
      refresh();
    }, 250);
  });

  if (live) live.hidden = false;
  let stream = null, seen = document.body.dataset.seen;
  // A page that nobody looks at needs no connection; browsers open only six to one server.
  const follow = () => {
    const wanted = !document.hidden && (!live || find("input", live).checked);
    if (!wanted && stream) { stream.close(); stream = null; }
    if (!wanted || stream) return;
    stream = new EventSource(changes);
    stream.onmessage = e => { if (e.data != seen || !lost.hidden) { seen = e.data; refresh(); } };
    // The browser connects again by itself, unless it was refused: by a proxy while the server is away, or by the server since too many pages are open.
    stream.onerror = async () => {
      const refused = stream?.readyState == EventSource.CLOSED;
      if (refused) stream = null;
      await refresh(); // tells the reader if the server is away
      if (refused) setTimeout(follow, lost.hidden ? 30000 : 2000);
    };
  };
  document.addEventListener("visibilitychange", follow);
  if (live) live.addEventListener("change", follow);
  follow();

  // Times pass without any event. These are the same words as in times.go.
  const span = s => s < 60 ? `${Math.max(1, Math.floor(s))} s` : s < 3600 ? `${Math.floor(s / 60)} min` :
    s < 172800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} d`;
  const at = () => find("#at time"), loaded = () => ({server: Date.parse(at()?.dateTime), here: performance.now()});
  let last = loaded();
  setInterval(() => {
    if (at()?.dateTime && Date.parse(at().dateTime) != last.server) last = loaded();
    const now = last.server + performance.now() - last.here; // by the clock of the server
    for (const t of document.querySelectorAll("main time")) {
      const text = t.textContent.replace(/^\d+ (s|min|h|d)\b/, span((now - Date.parse(t.dateTime)) / 1000));
      if (text != t.textContent) t.textContent = text;
    }
  }, 5000);
  // Some doubts end by time alone: a change that is still not written means a dead address, and a remembered verdict is confirmed without an event.
  setInterval(() => { if (stream && find(".slab.unsure")) refresh(); }, 10000);
  // A chart of seconds moves on all the time.
  setInterval(() => { if (stream && find("[data-fast]")) refresh(); }, 2000);
  // The pictures of the past move on, and votes expire without an event.
  setInterval(() => { if (stream) refresh(); }, 60000);
})();
