/** What the error messages of members mean. No other file compares them. */

/** The first row that matches wins. */
const REASONS = [
  [/invalid auth token|user name is empty|revision of auth store is old/, "staleLogin"],
  [/authentication (failed|is not enabled)/, "refusedLogin"],
  [/permission denied$|Insufficient credentials/, "denied"],
  [/space exceeded/, "noSpace"],
  [/too large|larger than max/, "tooLarge"],
  [/has been compacted|outdated and cleared/, "compacted"],
  [/timed out|no leader|leader changed|server stopped/, "unavailable"],
  [/not supported for learner/, "learner"],
  [/root user does not have root role/, "rootLacksRole"],
  [/requested lease not found/, "leaseGone"],
  [/^etch: (regex|the pattern|Compiled)/, "badPattern"],
  [/unhealthy cluster|not enough started members/, "tooFewConnected"],
  [/in sync with leader/, "learnerBehind"],
  [/too many learner/, "tooManyLearners"],
  [/Peer URLs already exists/, "peerUrlTaken"],
  [/URLs are invalid/, "badPeerUrl"],
  [/^(404 page )?not found/i, "unknownMethod"],
  [/^etch: wrong token/, "wrongToken"],
  [/^etch: the console takes no requests from other sites/, "proxyReplacesHost"],
] as const;

export type Reason = (typeof REASONS)[number][1];

export const reasonOf = (message: string): Reason | undefined =>
  REASONS.find(([text]) => text.test(message))?.[1];
