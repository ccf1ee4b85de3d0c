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

  byId("db")?.addEventListener("change", (e) => {
    byId("prefix").value = "";
    e.target.form.submit();
  });

  // The field for a new key starts with the current folder, so typing continues after it.
  const key = document.querySelector("#key[autofocus]");
  key?.setSelectionRange(key.value.length, key.value.length);

  // A submitted draft stays in the history entry of its form, in case the node is down and the user goes back.
  // It includes the ETag, so that it cannot overwrite a newer value.
  const editor = byId("edit");
  editor?.addEventListener("submit", () => history.replaceState([...new FormData(editor)], ""));
  addEventListener("pageshow", () => {
    if (!editor || !history.state) return;
    for (const [name, value] of history.state) if (editor.elements[name]) editor.elements[name].value = value;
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

  let source, lastUpdate, build, isLost = false;
  const showLost = () => {
    if (isLost) return;
    isLost = true;
    root.classList.add("lost");
    byId("lost").textContent = "No response from this node since " + document.querySelector(".asof time").textContent +
      ". The data below is out of date. Updates resume when the node responds." +
      " Every other member also serves the web UI.";
    document.title = "NO RESPONSE · " + document.title.replace(/^.*? · /, "");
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
  const isWatching = () => !document.hidden && pause.getAttribute("aria-pressed") !== "true";
  const connect = () => {
    if (source || !isWatching()) return;
    source = new EventSource("/-/ui/live");
    source.addEventListener("page", showUpdate);
    source.onopen = () => { byId("link").textContent = "live"; };
    source.onerror = () => {
      byId("link").textContent = "";
      if (source.readyState === EventSource.CLOSED) { // the response was not a stream
        stop();
        setTimeout(connect, 2000);
      }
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
