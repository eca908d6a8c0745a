/** What the page's modules take from the browser. */

/** Makes it look as if the page was just opened on a local member. */
export function resetPageGlobals(): void {
  const stored = new Map<string, string>();
  Object.assign(globalThis, {
    location: { origin: "http://localhost:2379" },
    sessionStorage: { getItem: stored.get.bind(stored), setItem: stored.set.bind(stored) },
  });
}
