// Package page serves the web UI, in which operators inspect the cluster, its keys and its clients.
//
// The UI offers the same information and actions as package api, and shows the equivalent command
// line next to each action. Other packages handle access control (api.Guard), assess the cluster's
// health (verdict) and send responses (web).
//
//	p := page.New(api, fetchView)
//	cfg := web.Config{Name: api.Name, Guard: api.Check, NotFound: api.NotFound, RenderError: p.Show}
//	site := web.NewMux(cfg, api.Routes, p.Routes)
//	go p.Run(ctx, site.Requests)
//
// # Terms
//
//   - part: a section of a page that has its own id and can be updated while the page is open.
//   - frame: the state of all parts at one moment. An open page receives only the parts that
//     changed.
//   - asset: a static file that pages refer to. Its name includes a hash of its content, so
//     browsers may cache it forever.
//   - dialog: a page with a confirmation prompt or a result.
//   - draft: the text, content type and TTL that a user has entered for a key.
//   - folder: a key prefix that ends with a slash or a colon.
//
// # Invariants
//
//   - A page refers to nothing outside the node, except for links to the UIs of other members.
//   - Data never becomes markup, because html/template escapes everything. Pages have no inline
//     styles or scripts, and their content security policy forbids both.
//   - The UI conveys nothing by colour alone and works without JavaScript. Its script only updates
//     parts, copies commands, keeps a submitted draft, and saves some clicks.
//   - Values are untrusted. A value is shown as text, in hex, or as an image of a type that cannot
//     run code. It is never served as a page of its own.
//   - Saving a draft changes only what the user edited. A value that a text field cannot preserve
//     byte for byte gets no text field.
//   - No page walks all keys. A page of the key browser costs one listing, which skips the contents
//     of folders, and one index lookup or local read per row. The searches for the largest collections
//     and for long names stop after a fixed number of keys.
//   - Keys, counts and events come from sub-requests or from api.API.For, so a token sees only its
//     scope.
//   - A draft replaces only the value that it was based on. If it could not be stored, the UI shows
//     it again.
//   - Every change starts with a prompt or a form, and passes the guard like any other request.
//     Browsers send the token as a password, which is accepted only for the UI.
//   - While no page is open, the only cost is sampling the node's counters every 5 s. All open
//     pages share frames, and each frame is rendered once. The first frame of a page is rendered
//     after the page has loaded, so an update never shows an older state.
//
// # Failure handling
//
// To render a frame, the node requests the views of the other members, with at most one request in
// flight per member. It waits at most 25 ms for them, and later responses appear in the next frame.
// A member that does not respond is marked as such in its row. If the node serving an open page
// goes down, the script shows a notice, and the links to the other members keep working.
//
// # Files
//
//   - Routes and shared layout: serve, page, layout, render, assets, commands, format.
//   - Overview: state, views, live, history, plot, operate, conflict.
//   - Key browser: keys, search, names, change, draft, delete, revisions, file, value, jsontext, collection.
//   - Other pages: databases, clients, events.
package page
