/** Starts the console. */

// The shared styles come first, so that those of a view outweigh them.
import "./styles/index.css";
import { render } from "preact";
import { App } from "./app";
import { onShortcut } from "./frame/shortcuts";
import { refreshSession } from "./server/session";
import { awaitHandover } from "./views/bulk/handover";

const SESSION_REFRESH_MS = 3000;

async function followSession(): Promise<void> {
  await refreshSession();
  setTimeout(followSession, SESSION_REFRESH_MS);
}

/** Loads the rest of the page soon after the first view, because its member may die before it is needed. */
function loadLibraries(): void {
  void Promise.allSettled([import("./editor/codemirror"), import("./model/yaml"), import("uplot")]);
}

void followSession().then(() => setTimeout(loadLibraries, 1000));
awaitHandover();
addEventListener("keydown", onShortcut);
render(<App />, document.getElementById("console") as HTMLElement);
