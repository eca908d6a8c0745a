/** Starts the console. */

// The shared styles come first, so that those of a view outweigh them.
import "./styles/index.css";
import { render } from "preact";
import { App } from "./app";
import { onShortcut } from "./frame/shortcuts";
import { refreshSession, session } from "./server/session";
import { checkStores } from "./server/v2-keys";
import { openStoreWithKeys } from "./ui/route";
import { awaitHandover } from "./views/bulk/handover";

const SESSION_REFRESH_MS = 3000;

async function followSession(): Promise<void> {
  await refreshSession();
  setTimeout(followSession, SESSION_REFRESH_MS);
}

/** Looks for the store with keys whenever the user or the rights change. */
function followStores(): void {
  const openedAt = location.hash;
  let isOpening = true;
  session.subscribe(async (current) => {
    if (!current?.v3.isAdmitted) return;
    await checkStores();

    // Later the store is the user's choice.
    if (isOpening && location.hash === openedAt) openStoreWithKeys();
    isOpening = false;
  });
}

/** Loads the rest of the page soon after the first view, because its member may die before it is needed. */
function loadLibraries(): void {
  void Promise.allSettled([import("./editor/codemirror"), import("./model/yaml"), import("uplot")]);
}

void followSession().then(() => setTimeout(loadLibraries, 1000));
followStores();
awaitHandover();
addEventListener("keydown", onShortcut);
render(<App />, document.getElementById("console") as HTMLElement);
