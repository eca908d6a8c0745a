/** Starts the console. */

import { render } from "preact";
import { App } from "./app";
import { refreshSession } from "./server/session";
import { awaitHandover } from "./views/bulk/handover";
import "./style.css";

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
render(<App />, document.getElementById("console") as HTMLElement);
