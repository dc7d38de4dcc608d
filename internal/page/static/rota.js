// The pages work without this script. It shows what is new without a reload, says when the page is not current, filters
// while one types, and sends a form only once.
"use strict";
(() => {
  const find = (selector, root = document) => root.querySelector(selector);
  const all = (selector, root = document) => [...root.querySelectorAll(selector)];
  const live = find("#live"), query = find("#q");

  // A session changes something only with the secret "tab" in the address. A bookmark has none, so it is taken from the browser's storage, which other
  // ports of this host cannot read.
  const {tab, live: changes, onlyReads, updates, embedded} = document.body.dataset;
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

  // The page to which that form returns must have the filter that was typed since this page was loaded.
  find("#zone")?.addEventListener("submit", e => {
    const next = find("[name=next]", e.target), to = new URL(next.value, location.origin), typed = find("#q")?.value;
    if (typed) to.searchParams.set("q", typed); else to.searchParams.delete("q");
    next.value = to.pathname + to.search;
  });

  // A refused login is the answer to a form. This makes it an ordinary page, to which the browser can return.
  history.replaceState(null, "", location.href);

  // The command below a preview follows the fields of its form.
  const shellWord = text => /^[\w.:/@%+=-]+$/.test(text) ? text : "'" + text.replaceAll("'", "'\\''") + "'";
  for (const word of all(".preview [data-field]")) {
    const field = find(`.preview [name=${word.dataset.field}]`);
    const placeholder = word.textContent;
    const update = () => { word.textContent = shellWord(field.value.trim() || placeholder); };
    field.addEventListener("input", update);
    addEventListener("pageshow", update); // by then the browser has restored what was typed before
  }

  document.addEventListener("keydown", e => {
    if (query && e.key == "k" && (e.ctrlKey || e.metaKey)) { e.preventDefault(); find("#q").focus(); }
  });

  // A second click would repeat the order, and the browser would show only the reply to the repetition. The lock ends by
  // itself, because no event tells a page that its reader has stopped the request.
  const isSending = () => document.body.classList.contains("sending");
  const unlock = () => document.body.classList.remove("sending");
  let unlocking = 0;
  document.addEventListener("submit", e => {
    if (e.target.method != "post") return;
    if (isSending()) return e.preventDefault();
    document.body.classList.add("sending");
    clearTimeout(unlocking);
    unlocking = setTimeout(unlock, 10000);
  });
  addEventListener("pageshow", e => { if (e.persisted) unlock(); }); // the Back button restores the page as it was left

  // A form of an ended session leads to the login. The typed reason travels in the tab's storage, because words in the
  // address would let anybody write on that page with a link.
  try {
    const typed = sessionStorage.getItem("rota reason"), wasRefused = new URL(location.href).searchParams.has("refused");
    if (typed && wasRefused) find(".result p")?.append(` Your reason was: ${typed}`);
    document.addEventListener("submit", e => {
      sessionStorage.setItem("rota reason", find("[name=reason],[name=why],[name=purpose]", e.target)?.value ?? "");
    });
  } catch {} // storage may be forbidden

  if (updates == "never") return;

  // Replacing the parts of the page

  const fields = "input:not([type=hidden]),select";
  const isChanged = field => {
    if (field.type == "checkbox") return field.checked != field.defaultChecked;
    if (field.options) return [...field.options].some(o => o.selected != o.defaultSelected && o.index);
    return field.value != (field.name == "reason" ? "" : field.defaultValue); // a refused form comes with its reason
  };
  const isEdited = part => find("details[open] form", part) ||
    all(fields, part).some(field => field == document.activeElement || isChanged(field));
  // A click is lost if its button is replaced while the mouse button is down.
  const isInUse = part => isEdited(part) || part.matches(":active");

  // The focus must never move to a button that does something else, so a button's identity includes what it sends.
  // A link must stay in its part, although a new problem may link to the same page.
  const identity = control => JSON.stringify([
    control.closest("[data-part]")?.id,
    control.getAttribute("href") ?? [control.name, control.value, control.textContent],
    control.form && all("[type=hidden]:not([name=form])", control.form).map(field => field.value),
  ]);

  const replaceContent = (part, next) => {
    const focused = document.activeElement, hadFocus = part.contains(focused);
    const wanted = hadFocus && identity(focused); // which changes when the control leaves its part
    const lookalikes = () => all(focused.localName, part).filter(control => identity(control) == wanted);
    const position = hadFocus ? lookalikes().indexOf(focused) : -1;
    part.className = next.className;
    part.replaceChildren(...next.childNodes); // screen readers announce new content, but not a new headline element
    if (!hadFocus) return;
    const successor = lookalikes()[position] ?? part;
    if (successor == part) part.tabIndex = -1; // the Tab key goes on from here
    successor.focus({preventScroll: true});
  };

  // A reply or a forecast describes the situation in which the page was opened, and no update renews it. It disappears
  // when the headline or a state on the page has changed, but not before the reader has had time to read it.
  const factsOf = page => JSON.stringify([
    find("#headline", page)?.className,
    all("h1, [data-part] :is(.s,[data-fact])", page).map(fact => fact.textContent),
  ]);
  const firstFacts = factsOf(document), readingTime = 8000;
  let latestFacts = firstFacts, wasRead = false;
  const dropOutdatedSnapshots = () => {
    if (wasRead && latestFacts != firstFacts) all("[data-snapshot]").forEach(snapshot => snapshot.remove());
  };
  setTimeout(() => { wasRead = true; dropOutdatedSnapshots(); }, readingTime);

  // replaceParts returns the parts that it had to leave outdated.
  const replaceParts = page => {
    latestFacts = factsOf(page);
    dropOutdatedSnapshots();
    const main = find("main"), old = all("[data-part]"), parts = all("[data-part]", page);
    const hasOtherParts = old.map(p => p.id).join() != parts.map(p => p.id).join();
    const showsReply = find(".preview,.result", main); // which no update has
    if (hasOtherParts && !showsReply && !isInUse(main)) {
      replaceContent(main, find("main", page));
      return [];
    }
    const left = [];
    for (const part of old) {
      const next = page.getElementById(part.id) ?? part.cloneNode(); // a part that is gone becomes empty
      part.toggleAttribute("data-fast", next.hasAttribute("data-fast"));
      if (part.innerHTML == next.innerHTML && part.className == next.className) continue;
      if (isInUse(part)) left.push(part); else replaceContent(part, next);
    }
    parts.forEach((part, i) => {
      if (!document.getElementById(part.id)) document.getElementById(parts[i - 1]?.id)?.after(part);
    });
    return left;
  };

  // Saying that the page is not current

  // These limits are in seconds. The stream repeats its message after at most 4 seconds (followBeat in the package api).
  const beatEvery = 4, askAfter = 5, reconnectAfter = 7, lostAfter = 12, slowAfter = 10, giveUpAfter = 30;
  const outdated = " This page shows the last known state, which may be outdated.";
  const lost = {title: "No answer", text: "rota does not answer." + outdated};
  const slow = {title: "Outdated", text: "The update of this page takes long." + outdated};
  const refused = {title: "Signed out", text: "You have to sign in again to get updates." + outdated};

  let following = false, stream = null;
  let silence = 0; // seconds since rota was last heard
  let streamSilence = 0; // seconds since the stream's last message
  let waiting = 0; // seconds that the current load has taken
  let failure = null; // lasts until a load succeeds
  let leftParts = [], sessionEnded = false;

  const icon = find("link[rel=icon]"), unknownIcon = new URL("unknown.svg", icon.href).href;
  new Image().src = unknownIcon; // it cannot be loaded when it is needed
  const pageFacts = page => ({
    title: page.title,
    icon: new URL(find("link[rel=icon]", page).getAttribute("href"), location.href).href,
    clockOffset: Date.parse(page.body.dataset.now) - performance.now(),
  });
  let shown = pageFacts(document);

  const trouble = () => waiting >= slowAfter && silence < lostAfter ? slow : failure;
  const note = () => {
    if (!following) return "This page is not updated automatically, and may be outdated.";
    if (sessionEnded) return "Your browser session has ended. Sign in again to make changes.";
    return leftParts.some(isEdited) ? "A section is not updated while you edit its form." : "";
  };
  const set = (object, key, value) => { if (object[key] != value) object[key] = value; };
  const report = () => {
    const alarm = following && trouble(); // otherwise the page cannot know whether the trouble lasts
    set(find("#lost"), "textContent", alarm ? alarm.text : "");
    set(find("#note"), "textContent", note());
    set(document, "title", alarm ? alarm.title + " – rota" : shown.title);
    set(icon, "href", following && !alarm ? shown.icon : unknownIcon);
    document.body.classList.toggle("outdated", Boolean(trouble()));
  };

  // Loading what is new

  const show = page => {
    shown = pageFacts(page);
    leftParts = replaceParts(page);
    find("#at")?.replaceWith(find("#at", page));
    const who = find(".who"), nextWho = find(".who", page);
    if (who && nextWho && who.textContent != nextWho.textContent) {
      sessionEnded = who.matches("form") && !nextWho.matches("form");
      who.replaceWith(nextWho);
    }
  };

  // load returns its failure, or null.
  let hasTyped = false; // The reader waits for the next load, so rota must not queue it behind other pages.
  const load = async () => {
    const reason = hasTyped ? "search" : "1";
    hasTyped = false;
    const answer = await fetch(location.href, {
      headers: {Accept: "text/html", "Rota-Update": reason},
      redirect: "manual",
      signal: AbortSignal.timeout(giveUpAfter * 1000),
    });
    const isRedirect = answer.type == "opaqueredirect";
    if (isRedirect || answer.status == 401 || answer.status == 403) {
      silence = 0;
      // A proxy's login page is on another site, to which only the browser itself may follow. No frame can show a login.
      const mayLeave = embedded == null && !isSending() && !all("main form[method=post]").some(isEdited);
      if (isRedirect && mayLeave) location.replace(location.href.split("#")[0]);
      return refused;
    }
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (!page.body.dataset.now) return lost; // a proxy's error page
    silence = 0;
    show(page);
    return null;
  };

  let running = false, again = false;
  const refresh = async () => {
    if (running) { again = true; return; }
    running = true;
    do {
      again = false;
      failure = await load().catch(() => trouble() == slow ? slow : lost);
      waiting = 0;
      report();
    } while (again);
    running = false;
  };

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
      hasTyped = true;
      refresh();
    }, 250);
  });

  let seen = document.body.dataset.seen;
  const hear = fingerprint => {
    silence = 0;
    if (fingerprint != seen || failure) refresh();
    seen = fingerprint;
  };

  const connect = () => {
    stream?.close();
    stream = new EventSource(changes);
    stream.onmessage = e => {
      streamSilence = 0;
      hear(e.data);
    };
    stream.onerror = refresh; // which finds out whether rota is away
  };

  // Without the stream, a slow load would look like a hang. This request costs rota little, so it is answered meanwhile.
  const heartbeat = new URL(changes, location.href);
  heartbeat.pathname = heartbeat.pathname.replace(/live$/, "heartbeat");
  const askForHeartbeat = async () => {
    const options = {cache: "no-store", redirect: "manual", signal: AbortSignal.timeout(lostAfter * 1000)};
    // A failure needs no report of its own: the silence goes on, and the next load finds the cause.
    const reply = await fetch(heartbeat, options).then(answer => answer.json()).catch(() => null);
    if (following && reply?.fingerprint) hear(reply.fingerprint);
  };

  // Over plain HTTP, browsers open only six connections to a server, and each stream would keep one. So a page that nobody
  // looks at has no stream. Neither has an embedded page, of which a dashboard may have dozens: it asks instead.
  const polls = embedded != null, pollEvery = 2;
  const follow = () => {
    stream?.close();
    stream = null;
    silence = 0;
    streamSilence = 0;
    following = !document.hidden && (!live || find("input", live).checked);
    if (following && !polls) connect();
    report();
  };

  if (updates == "by hand") return set(find("#note"), "textContent", note());
  if (live) live.hidden = false;
  document.addEventListener("visibilitychange", follow);
  live?.addEventListener("change", follow);
  follow();

  // What time alone changes

  // These are the same words as in times.go.
  const span = s => s < 60 ? `${Math.max(1, Math.floor(s))} s` : s < 3600 ? `${Math.floor(s / 60)} min` :
    s < 172800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} d`;
  const updateAges = () => {
    const now = performance.now() + shown.clockOffset; // by the clock of the server
    for (const t of all("main time")) {
      set(t, "textContent", t.textContent.replace(/^\d+ (s|min|h|d)\b/, span((now - Date.parse(t.dateTime)) / 1000)));
    }
  };

  const secondsBetweenLoads = () => {
    if (find("[data-fast]")) return 2; // a chart of seconds moves on, or a drain is about to reach its next step
    // Some doubts end by time alone: a change that is still not written means a dead address, and a remembered verdict is
    // confirmed without an event.
    if (find(".slab.unsure")) return 10;
    return 60; // the pictures of the past move on, and votes expire without an event
  };

  // Seconds are counted, not read from a clock, so that the time in which the browser slept is not blamed on rota.
  let seconds = 0;
  setInterval(() => {
    seconds++;
    if (seconds % 5 == 0) updateAges();
    if (!following) return;
    silence++;
    streamSilence++;
    if (running) waiting++;
    if (silence >= lostAfter) failure = lost;
    // Only this connection may be dead, or rota or a proxy may refuse streams. Then the page goes on by single requests.
    const overdue = streamSilence - askAfter;
    if (polls ? seconds % pollEvery == 0 : overdue >= 0 && overdue % beatEvery == 0) askForHeartbeat();
    const isSilent = !polls && streamSilence % reconnectAfter == 0;
    if (isSilent) connect();
    const isDue = isSilent || seconds % secondsBetweenLoads() == 0 || leftParts.some(part => !isInUse(part));
    if (isDue && !running) refresh();
    report();
  }, 1000);
})();
