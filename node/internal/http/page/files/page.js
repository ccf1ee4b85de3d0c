"use strict";
// Live updates for the overview, copy buttons, unsent drafts and a few shortcuts.
// The UI also works without this script.
(() => {
  const root = document.documentElement;
  const byId = (id) => document.getElementById(id);
  root.classList.add("js");

  document.addEventListener("click", async (e) => {
    const button = e.target.closest(".copy");
    if (!button) return;
    const code = button.previousElementSibling;
    const range = document.createRange();
    range.selectNodeContents(code);
    getSelection().removeAllRanges();
    getSelection().addRange(range);
    try {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = "copied";
    } catch {
      button.textContent = "selected"; // the clipboard API requires a secure context
    }
    setTimeout(() => { button.textContent = "copy"; }, 1500);
  });

  // After a form was submitted, reloading the page should not submit it again.
  const { location: address } = document.body.dataset;
  if (address) history.replaceState(history.state, "", address);

  // Choosing a database repeats the search there. The fragment returns the focus to the selector.
  byId("db")?.addEventListener("change", (e) => {
    e.target.form.action = "/-/ui/keys#selector";
    e.target.form.submit();
  });
  if (location.hash === "#selector") byId("db")?.focus();

  // The field for a new key starts with the current folder, so typing continues after it.
  const key = document.querySelector("#key[autofocus]");
  key?.setSelectionRange(key.value.length, key.value.length);

  // A submitted draft stays in the history entry of its form, in case the node is down and the user goes back.
  // It includes the ETag, so that it cannot overwrite a newer value.
  // The session records the latest unsaved draft of each key, so that no draft returns after a save. All forms for
  // a new key share one slot, because the user may correct the name, or save the text in the editor of an existing key.
  const editor = byId("edit");
  editor?.addEventListener("submit", () => {
    const draft = { slot: "draft " + (editor.elements.new ? "" : editor.elements.key.value), id: String(Math.random()) };
    history.replaceState({ ...draft, fields: [...new FormData(editor)] }, "");
    sessionStorage.setItem(draft.slot, draft.id);
    sessionStorage.setItem("submitted", draft.slot);
  });
  if ("saved" in document.body.dataset) {
    sessionStorage.removeItem(sessionStorage.getItem("submitted"));
    sessionStorage.removeItem("draft ");
  }
  addEventListener("pageshow", (e) => {
    const draft = history.state;
    if (!editor || !draft) return;
    if (sessionStorage.getItem(draft.slot) !== draft.id) {
      history.replaceState(null, "");
      if (e.persisted) location.reload(); // the browser has kept the outdated form
      return;
    }
    for (const [name, value] of draft.fields) if (editor.elements[name]) editor.elements[name].value = value;
    byId("restored").hidden = false;
  });

  const pause = byId("pause");
  if (!pause) return;

  // morph updates DOM node a to match b. It leaves equal nodes alone, which preserves the selection,
  // the focus and scroll positions.
  const morph = (a, b) => {
    if (a.nodeType !== b.nodeType || a.nodeName !== b.nodeName) {
      a.replaceWith(b);
      return;
    }
    if (a.nodeType !== Node.ELEMENT_NODE) {
      if (a.nodeValue !== b.nodeValue) a.nodeValue = b.nodeValue;
      return;
    }
    for (const { name } of [...a.attributes]) if (!b.hasAttribute(name)) a.removeAttribute(name);
    for (const { name, value } of b.attributes) if (a.getAttribute(name) !== value) a.setAttribute(name, value);
    morphChildren(a, b);
  };
  const morphChildren = (a, b) => {
    const old = [...a.childNodes];
    const fresh = [...b.childNodes];
    fresh.forEach((node, i) => (i < old.length ? morph(old[i], node) : a.append(node)));
    old.slice(fresh.length).forEach((node) => node.remove());
  };

  const liveURL = location.origin + "/-/ui/live"; // fetch rejects a base URL with a password
  let source, lastUpdate, build, isLost = false, needsLogin = false;
  const showOutdated = (title, ...notice) => {
    isLost = true;
    root.classList.add("lost");
    byId("lost").replaceChildren(...notice);
    document.title = title + " · " + document.title.replace(/^.*? · /, "");
  };
  const showLost = () => {
    if (isLost) return;
    showOutdated("NO RESPONSE", "No response from this node since " + document.querySelector(".asof time").textContent +
      ". The data below is out of date. Updates resume when the node responds." +
      " Every other member also serves the web UI.");
  };
  const showLogin = () => {
    needsLogin = true;
    const link = Object.assign(document.createElement("a"), { href: location.origin + "/-/ui/", textContent: "Log in again" });
    showOutdated("LOGIN REQUIRED", "Your login is no longer valid, so the data below is out of date. ", link);
  };
  const showUpdate = (e) => {
    const update = JSON.parse(e.data);
    if (build && build !== update.build) return location.reload();
    build = update.build;
    lastUpdate = Date.now();
    if (isLost) {
      isLost = false;
      root.classList.remove("lost");
      byId("lost").textContent = "";
    }
    document.title = update.title;
    if (byId("icon").getAttribute("href") !== update.icon) byId("icon").setAttribute("href", update.icon);
    root.className = "js " + update.class;
    byId("verdict").className = "card verdict " + update.class;
    const time = document.querySelector(".asof time");
    time.dateTime = update.stamp;
    time.textContent = update.clock;
    for (const [id, html] of Object.entries(update.parts)) {
      const holder = document.createElement("template");
      holder.innerHTML = html;
      morphChildren(byId(id), holder.content);
    }
  };
  const stop = () => {
    if (source) source.close();
    source = undefined;
    byId("link").textContent = "";
  };
  const isWatching = () => !needsLogin && !document.hidden && pause.getAttribute("aria-pressed") !== "true";
  const connect = () => {
    if (source || !isWatching()) return;
    source = new EventSource("/-/ui/live");
    source.addEventListener("page", showUpdate);
    source.onopen = () => { byId("link").textContent = "live"; };
    source.onerror = async () => {
      byId("link").textContent = "";
      if (source.readyState !== EventSource.CLOSED) return;
      // The response was not a stream, and EventSource does not reveal its status.
      stop();
      const response = await fetch(liveURL, { method: "HEAD", signal: AbortSignal.timeout(3000) }).catch(() => null);
      if (response?.status === 401) showLogin();
      else setTimeout(connect, 2000);
    };
  };
  const start = () => {
    lastUpdate = Date.now();
    connect();
  };
  setInterval(() => {
    if (isWatching() && Date.now() - lastUpdate > 6000) showLost();
  }, 1000);
  pause.addEventListener("click", () => {
    const paused = pause.getAttribute("aria-pressed") !== "true";
    pause.setAttribute("aria-pressed", paused);
    paused ? stop() : start();
  });
  document.addEventListener("visibilitychange", () => (document.hidden ? stop() : start()));
  start();
})();
